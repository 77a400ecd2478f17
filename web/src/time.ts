// Formats times for readers, and computes the ticks of an axis.

const MICROS = 1e6;

/** When the rules' clock started. Like the terminal, the page shows all times as counted from then. */
let origin = 0;

export function countFrom(at: number): void {
  origin = at;
}

/** The number of decimals that show a difference of `step` microseconds, in seconds. */
export function digits(step: number): number {
  return Math.min(6, Math.max(0, Math.ceil(-Math.log10(step / MICROS) - 1e-9)));
}

/** A point in time, on the rules' clock, precise enough to show `step` microseconds. */
export function clock(at: number, step = 1000): string {
  return `${((at - origin) / MICROS).toFixed(digits(step)).replace(/^-(?=[0.]+$)/, "")} s`;
}

/** The time of day at a moment of a run that `started` then; empty if that is unknown. */
export function timeOfDay(started: string | null, at: number): string {
  const day = new Date(Date.parse(started ?? "") + at / 1000);
  return Number.isNaN(day.getTime()) ? "" : `${day.toISOString().slice(11, 23)} UTC`;
}

/** A duration with three digits: `180 µs`, `1.20 ms`, `3.40 s`, `2 min 5 s`. */
export function duration(us: number): string {
  if (us < 0) return `−${duration(-us)}`;
  if (us < 999.5) return `${Math.round(us)} µs`;
  if (us < 999.5e3) return `${figures(us / 1e3)} ms`;
  if (us < 120e6) return `${figures(us / 1e6)} s`;
  const minutes = Math.floor(us / 60e6 + 1e-9);
  const seconds = Math.round(us / 1e6 - minutes * 60);
  if (minutes < 120) return seconds ? `${minutes} min ${seconds} s` : `${minutes} min`;
  const rest = minutes % 60;
  return rest ? `${Math.floor(minutes / 60)} h ${rest} min` : `${minutes / 60} h`;
}

function figures(value: number): string {
  if (value < 9.995) return value.toFixed(2);
  return value < 99.95 ? value.toFixed(1) : value.toFixed(0);
}

/** A count with separated thousands. */
export function count(n: number): string {
  return String(Math.round(n)).replace(/\B(?=(\d{3})+$)/g, "\u202f");
}

/** `1 call`, `2 calls`. */
export function plural(n: number, one: string, many = `${one}s`): string {
  return `${count(n)} ${n === 1 ? one : many}`;
}

/** The distance between ticks: 1, 2 or 5 times a power of ten, and at least `least`. */
export function step(least: number): number {
  const power = 10 ** Math.floor(Math.log10(least));
  const factor = [1, 2, 5, 10].find((f) => f * power >= least * (1 - 1e-9)) ?? 10;
  return Math.max(1, factor * power);
}

/** The ticks from `from` to `to`, at most `most`, and the distance between them. */
export function ticks(from: number, to: number, most: number): { at: number[]; step: number } {
  const distance = step((to - from) / Math.max(1, most));
  const at: number[] = [];
  const first = Math.ceil((from - origin) / distance);
  for (let i = first; origin + i * distance <= to; i++) at.push(origin + i * distance);
  return { at, step: distance };
}
