// What all nodes logged around a moment, merged with the events.

import { h } from "./dom";
import { WORDS, nodeName, type Item } from "./items";
import type { Model } from "./model";
import type { Story } from "./story";
import { clock } from "./time";

/** Lines within this time of the moment are shown, up to so many of each node on each side. */
const NEAR = 2e6;
const MOST = 60;

/** So many lines of a node before the moment are shown however old they are. */
const LEAST = 2;

/** The indices of the lines that are shown for a moment, in order of time. */
export function around(logs: Story["logs"], at: number): number[] {
  const later = logs.at.findIndex((time) => time > at);
  const split = later < 0 ? logs.at.length : later;
  const side = (first: number, step: 1 | -1, least: number) => {
    const counts: number[] = [];
    const found: number[] = [];
    for (let i = first; i >= 0 && i < logs.at.length; i += step) {
      const count = counts[logs.node[i]] ?? 0;
      if (count >= (Math.abs(logs.at[i] - at) <= NEAR ? MOST : least)) continue;
      counts[logs.node[i]] = count + 1;
      found.push(i);
    }
    return found;
  };
  return [...side(split - 1, -1, LEAST).reverse(), ...side(split, 1, 0)];
}

/** The table for a moment. `chosen` is the item that was selected. */
export function logsAt(m: Model, items: Item[], chosen: Item, at: number): HTMLElement {
  const { logs } = m.story;
  if (!logs.at.length) return h("p", { class: "soft" }, "This run has no logs of its nodes.");
  const row = (time: number, kind: string, who: string, text: string) => ({
    time,
    element: h(
      "tr",
      { class: kind },
      h("td", {}, clock(time)),
      h("td", {}, h("bdi", {}, who)),
      h("td", {}, text),
    ),
  });
  const edges = items.flatMap((item) => [
    { item, time: item.from, text: item.title },
    ...(item.kind === "fault" && item.to > item.from
      ? [{ item, time: item.to, text: `${item.title} ends` }]
      : []),
  ]);
  const events = edges
    .filter(({ item, time }) => Math.abs(time - at) <= NEAR && (item !== chosen || time !== at))
    .sort((a, b) => Math.abs(a.time - at) - Math.abs(b.time - at))
    .slice(0, MOST);
  const rows = [
    ...events.map(({ item, time, text }) => row(time, "event", WORDS[item.kind], firstLine(text))),
    ...around(logs, at).map((i) => row(logs.at[i], "line", nodeName(m, logs.node[i]), logs.text[i])),
    row(at, "chosen", "▶", firstLine(chosen.title)),
  ].sort((a, b) => a.time - b.time);
  return h(
    "div",
    { class: "scroll logs", tabindex: 0, role: "region", "aria-label": "Logs of all nodes" },
    h("table", {}, h("tbody", {}, ...rows.map(({ element }) => element))),
  );
}

function firstLine(text: string): string {
  return text.split("\n", 1)[0];
}
