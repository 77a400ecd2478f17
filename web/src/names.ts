// Shortens the names of nodes so that they can still be told apart.

const TOKEN = /[\p{L}\p{N}]/u;

/** Labels of at most `room` pixels. What all names share at their ends is left out first. If labels
 *  would still be equal, they begin with their node's number. */
export function labels(names: string[], room: number, measure: (text: string) => number): string[] {
  const fits = (text: string) => measure(text) <= room;
  if (names.every(fits)) return names;
  // Names that fit, such as that of the clients, need not follow the pattern of the others.
  const suffix = sharedSuffix(names.filter((name) => !fits(name)));
  const shorten = (name: string, mark: string) => {
    if (fits(mark + name)) return mark + name;
    const stem = suffix && name.endsWith(suffix) ? `${name.slice(0, -suffix.length)}…` : name;
    return mark + withoutMiddle(stem, (text) => fits(mark + text));
  };
  const short = names.map((name) => shorten(name, ""));
  if (new Set(short).size === names.length) return short;
  return names.map((name, i) => shorten(name, `${i + 1}: `));
}

/** The end that all names have, from a separator on. */
function sharedSuffix(names: string[]): string {
  if (names.length < 2) return "";
  for (let i = 1; i < names[0].length; i++) {
    const suffix = names[0].slice(i);
    if (!TOKEN.test(suffix[0]) && names.every((name) => name.endsWith(suffix))) return suffix;
  }
  return "";
}

/** No margin has room for more letters. */
const LETTERS_MAX = 60;

function withoutMiddle(text: string, fits: (text: string) => boolean): string {
  const letters = [...text];
  let short = text;
  for (let keep = Math.min(letters.length - 1, LETTERS_MAX); keep > 0 && !fits(short); keep--) {
    const head = Math.floor(keep / 3);
    short = [...letters.slice(0, head), "…", ...letters.slice(head - keep)].join("");
  }
  return short;
}
