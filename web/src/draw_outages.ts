// The lanes of outages: periods without a write, and those of the user's application.

import { downFor, type Item, type Kind } from "./items";
import type { Lane } from "./layout";
import type { Pen } from "./pen";
import { hatch } from "./theme";
import { duration } from "./time";

export function outages(pen: Pen): void {
  if (pen.l.outages) bars(pen, pen.l.outages, "outage", (item) => duration(item.to - item.from));
}

/** A line from the start of the rules, which outages interrupt. */
export function application(pen: Pen): void {
  const { downtimes, run } = pen.m.story;
  const lane = pen.l.application;
  if (!lane || !downtimes) return;
  const last = downtimes.at(-1);
  const at = pen.stretch(run.origin, last && !last.ended ? last.from : run.length);
  if (at) pen.fill(pen.p.ok, at[0], lane.top + lane.height - 7, at[1] - at[0], 4);
  bars(pen, lane, "downtime", (item) => `down ${downFor(downtimes[item.place])}`);
}

/** One bar for each item of a kind. Its label is in the bar if it fits, otherwise after it. */
function bars(pen: Pen, { top, height }: Lane, kind: Kind, label: (item: Item) => string): void {
  const { c, l, p } = pen;
  const all = pen.items.filter((item) => item.kind === kind);
  let drawn = -1;
  pen.font(11);
  c.textBaseline = "middle";
  for (const [i, item] of all.entries()) {
    const at = pen.stretch(item.from, item.to);
    if (!at || at[1] <= drawn + 0.5) continue;
    drawn = at[1];
    const w = at[1] - at[0];
    if (kind === "downtime") pen.fill(p.paper, at[0], top + 2, w, height - 5);
    c.globalAlpha = 0.18;
    pen.fill(p.violated, at[0], top + 2, w, height - 5);
    c.globalAlpha = 1;
    pen.fill(hatch(c, p.violated, "-", 5), at[0], top + 2, w, height - 5);
    pen.box(p.violated, at[0], top + 2, w, height - 5);
    const text = label(item);
    const need = pen.measure(text);
    const next = all[i + 1] ? pen.x(all[i + 1].from) : l.left + pen.plotWidth;
    if (need + 8 <= w) {
      const x = (at[0] + at[1] - need) / 2;
      pen.fill(p.paper, x - 3, top + 3, need + 6, height - 7);
      pen.text(p.ink, text, x, top + height / 2, need + 1);
    } else if (at[1] + need + 12 < next) {
      pen.text(p.ink, text, at[1] + 5, top + height / 2, need + 1);
    }
    pen.hit(at[0], top + 2, at[1], top + height - 3, item);
  }
}
