// Quantities and times in words. Ids and revisions never come here: a float would round them.

/** @typedef {string | number} Quantity */

const WHOLE = new Intl.NumberFormat("en");
const ROUNDED = new Intl.NumberFormat("en", {
  maximumSignificantDigits: 3,
  maximumFractionDigits: 2,
  roundingPriority: "lessPrecision",
});
const UNITS = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];

/** @type {(value: Quantity) => string} */
export const count = (value) => WHOLE.format(Number(value));

/** @type {(value: number) => string} */
export const rounded = (value) => ROUNDED.format(value);

/** @type {(value: Quantity, one: string, many?: string) => string} */
export const plural = (value, one, many = `${one}s`) =>
  `${count(value)} ${Number(value) === 1 ? one : many}`;

/** @type {(value: Quantity) => string} */
export const bytes = (value) => {
  // The next unit begins at 1,000, so that three digits are enough.
  const power = Math.floor(Math.log2(Math.max(1, Number(value) * 1.024)) / 10);
  return `${rounded(Number(value) / 1024 ** power)}\u00a0${UNITS[power]}`;
};

/** @type {(part: Quantity, whole: Quantity) => number} */
export const share = (part, whole) => (Number(whole) > 0 ? Number(part) / Number(whole) : 0);

/** @type {(fraction: number) => string} */
export const percent = (fraction) =>
  fraction > 0 && fraction < 0.01 ? "<1%" : `${Math.round(fraction * 100)}%`;

/** @type {(ms: Quantity) => string} */
export const duration = (ms) => {
  const seconds = Number(ms) / 1000;
  if (seconds < 120) return `${seconds.toFixed(seconds < 10 ? 1 : 0)}\u00a0s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)}\u00a0min`;
  if (seconds < 172_800) return `${Math.round(seconds / 3600)}\u00a0h`;
  return `${Math.round(seconds / 86_400)}\u00a0days`;
};

/** In UTC, like the commands; with the date unless today. @type {(ms: Quantity) => string} */
export const time = (ms) => {
  const [day = "", clock = "unknown"] = new Date(Number(ms)).toJSON()?.split(/[T.]/) ?? [];
  return new Date().toJSON().startsWith(day) ? clock : `${day} ${clock}`;
};

/** `CHANNEL_PHASE_TO_WATCH` becomes `to watch`. @type {(name: string) => string} */
export const variant = (name) => name.split("_").slice(2).join(" ").toLowerCase();

/** @type {(text: string) => string} */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** Sorts `query-2` before `query-10`. */
export const byName = new Intl.Collator("en", { numeric: true }).compare;
