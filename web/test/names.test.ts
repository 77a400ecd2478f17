import assert from "node:assert/strict";
import test from "node:test";
import { labels } from "../src/names";

const measure = (text: string) => text.length;

test("long names keep the part in which they differ", () => {
  for (const [pattern, first] of [
    ["n#", "n1"],
    ["consul-server#", "con…erver1"],
    ["etcd-#.etcd.default.svc", "etcd-1…"],
    ["my-project-nats#-1", "my-…nats1…"],
  ]) {
    const names = ["1", "2", "3"].map((n) => pattern.replace("#", n));
    assert.equal(labels([...names, "clients"], 10, measure)[0], first);
  }
});

test("labels that would be equal are numbered", () => {
  const short = labels(["aaaaaaaa1aaaaaaaa", "aaaaaaaa2aaaaaaaa"], 10, measure);
  assert.deepEqual(short, ["1: aa…aaaa", "2: aa…aaaa"]);
});
