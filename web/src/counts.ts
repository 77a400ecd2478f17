// Counts in words. They state it if the page has only a sample.

import { FAILED, OK, UNKNOWN, type Model } from "./model";
import { count, duration, plural } from "./time";

/** The calls of a period in one sentence, for readers who cannot see the charts. If calls were
 *  left out, the numbers are estimated from the others, which may not include the slowest one. */
export function callsInView(m: Model, from: number, to: number): string {
  const [p50, p90, p99, max] = m.latencies.between(from, to, [0.5, 0.9, 0.99, 1]);
  const told =
    p50 === null
      ? ""
      : `; answers took ${duration(p50)} (half), ${duration(p90 ?? 0)} (90 %), ` +
        `${duration(p99 ?? 0)} (99 %), at most ${duration(max ?? 0)}`;
  const n = m.done.map((done) => done.between(from, to));
  const [ok, failed, unknown] = [n[OK], n[FAILED], n[UNKNOWN]].map(count);
  const about = m.weight ? "about " : "";
  const sample = m.weight ? `${told ? " in the sample" : ""}; estimated from a sample` : "";
  return `In view: ${about}${ok} answered, ${failed} failed, ${unknown} unknown${told}${sample}`;
}

/** The number of calls that these represent, in words. */
export function callsOf(m: Model, index: ArrayLike<number>, first: number, last: number): string {
  const { weight } = m;
  if (!weight) return plural(last - first, "operation");
  let n = 0;
  for (let i = first; i < last; i++) n += weight[index[i]];
  return `about ${plural(n, "operation")}`;
}

/** The words after a count of messages or packets if some of them were left out. */
export function sample(m: Model, what: "messages" | "packets"): string {
  return m.story.sampled.includes(what) ? " (a sample)" : "";
}
