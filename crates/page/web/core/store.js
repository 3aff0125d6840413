// Views ask for answers while they are drawn. What the last drawing asked for is kept fresh;
// everything else is forgotten.

import { call, UNREACHABLE } from "./api.js";
import { digits } from "./route.js";

/**
 * Neither data nor error: it is on its way. Both: the member has stopped answering.
 * @template T
 * @typedef {{data?: T, error?: import("./api.js").Refusal, madeMs: number, at: string}} Answer
 */
/**
 * @typedef {<M extends keyof v1.Calls>(method: M, request?: v1.Calls[M]["request"])
 *   => Answer<v1.Calls[M]["response"]>} Ask
 */
/**
 * @typedef {Answer<unknown>
 *   & {method: string, body: string, dueMs: number, stop?: AbortController}} Entry
 */

/** Needs no quorum and costs the leader nothing. The banner says when the member lags. */
export const read = /** @type {const} */ ({ consistency: "CONSISTENCY_STALE" });

const POLL_MS = 2000;
const OLD_MS = 7000;
/** @type {Map<string, Entry>} */
const entries = new Map();
/** @type {Set<Entry>} */
const wanted = new Set();

export const redraw = () => void dispatchEvent(new Event("redraw"));

/** @type {(revision: () => string, isFinal: () => boolean) => Ask} */
const asker = (revision, isFinal) => (method, request) => {
  const [at, body] = [revision(), JSON.stringify(request ?? {})];
  const key = `${method} ${at} ${body}`;
  const entry = entries.get(key) ?? { method, body, at, madeMs: 0, dueMs: 0 };
  if (entry.data && isFinal()) entry.madeMs = entry.dueMs = Infinity;
  entries.set(key, entry);
  wanted.add(entry);
  return /** @type {Answer<never>} */ (entry);
};

export const isPast = () => digits("at") !== "";

/** About the moment that is shown. */
export const ask = asker(() => digits("at"), isPast);
/** About the present, whichever moment is shown. */
export const askNow = asker(
  () => "",
  () => false,
);
/** For an answer that cannot change. */
export const askOnce = asker(
  () => "",
  () => true,
);

/** @type {(answer: Answer<unknown>) => boolean} */
export const isOld = ({ data, error, madeMs }) =>
  data !== undefined && (error !== undefined || Date.now() - madeMs > OLD_MS);

export const isWaiting = () => [...wanted].some((entry) => !entry.data && !entry.error);

export const loginDemand = () =>
  [...entries.values()].find((it) => it.error?.status === 401)?.error;

/** It is not asked again, since every refused call is audited. */
export const FORBIDDEN = 403;

export const forgetAll = () => entries.clear();

/** Runs a drawing, then fetches what it asked for. @type {(draw: () => void) => void} */
export const track = (draw) => {
  wanted.clear();
  draw();
  // Every refused call is audited, so a refused token is not tried again.
  if (loginDemand()) return;
  for (const [key, entry] of entries) {
    if (!wanted.has(entry)) {
      entries.delete(key);
      entry.stop?.abort();
    } else if (entry.dueMs <= performance.now()) void refresh(entry);
  }
};

/** @type {(entry: Entry) => Promise<void>} */
const refresh = async (entry) => {
  const dueMs = performance.now() + POLL_MS;
  entry.dueMs = Infinity;
  entry.stop = new AbortController();
  const { data, error, ageMs } = await call(entry.method, entry.body, entry.at, entry.stop.signal);
  entry.error = error;
  if (error?.status !== UNREACHABLE) Object.assign(entry, { data, madeMs: Date.now() - ageMs });
  if (error?.status !== FORBIDDEN) entry.dueMs = dueMs;
  redraw();
};
