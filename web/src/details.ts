// The details of an item that was chosen on the timeline or in a list, with the logs of that moment.

import { h } from "./dom";
import { WORDS, when, type Item } from "./items";
import { logsAt } from "./logs";
import type { Model } from "./model";
import type { Goto } from "./glance";
import { timeOfDay } from "./time";

export class Details {
  readonly element = h("section", {
    id: "details",
    "aria-label": "Details",
    hidden: true,
  });

  constructor(
    private readonly m: Model,
    private readonly items: Item[],
    private readonly zoom: Goto,
    private readonly close: () => void,
  ) {}

  show(item: Item): void {
    const evidence = item.kind === "alarm" ? (this.m.story.alarms[item.place]?.evidence ?? []) : [];
    // An operation is wrong once it has its response.
    const at = item.kind === "violation" ? item.to : item.from;
    const day = timeOfDay(this.m.story.run.started, at);
    const logs = logsAt(this.m, this.items, item, at);
    this.element.hidden = false;
    this.element.replaceChildren(
      h("h3", {}, item.kind === "told" ? "" : `${WORDS[item.kind]}: `, h("bdi", {}, item.title)),
      h("p", { class: "soft" }, when(item, 1e6), day && ` (${day})`),
      ...item.lines.map((line) => h("p", {}, line)),
      ...(evidence.length
        ? [h("ol", { class: "mono" }, ...evidence.map((line) => h("li", {}, line)))]
        : []),
      logs,
      h(
        "p",
        { class: "tools" },
        h("button", { type: "button", onclick: () => this.zoom(item.from, item.to) }, "Zoom to it"),
        " ",
        h("button", { type: "button", onclick: () => this.hide() }, "Close"),
      ),
    );
    const chosen = logs.querySelector<HTMLElement>(".chosen");
    if (chosen) logs.scrollTop = chosen.offsetTop - logs.clientHeight * 0.6;
  }

  hide(): void {
    this.element.hidden = true;
    this.close();
  }
}
