import assert from "node:assert/strict";
import test from "node:test";
import { around } from "../src/logs";

test("a node that logs much does not hide the last lines of a quiet one", () => {
  const quiet = [1e6, 2e6, 3e6, 20e6].map((at) => ({ at, node: 0 }));
  const busy = Array.from({ length: 1000 }, (_, i) => ({ at: 9.5e6 + i * 1000, node: 1 }));
  const all = [...quiet, ...busy].sort((a, b) => a.at - b.at);
  const logs = { at: all.map((it) => it.at), node: all.map((it) => it.node), text: [] };
  const shown = around(logs, 10e6).map((i) => all[i]);
  const of = (node: number) => shown.filter((it) => it.node === node).map((it) => it.at);
  assert.deepEqual(of(0), [2e6, 3e6]);
  assert.deepEqual([of(1).length, of(1)[0], of(1).at(-1)], [120, 9.941e6, 10.06e6]);
});
