// The time line, and the moment on it that is shown.

import { digits, here } from "./route.js";
import { ask, askNow, askOnce, isPast } from "./store.js";

export const timeline = () => askNow("GetTimeline", { span_ms: digits("span") || "0" });

/** @param {string} revision */
export const moment = (revision) => askOnce("FindMoment", { revision });

/** The time that is shown; undefined while live, or not yet known. */
export const shownMs = () =>
  isPast() ? digits("t") || moment(digits("at")).data?.moment?.at_ms : undefined;

/** Whether a revision comes after the one that is shown. @type {(revision: string) => boolean} */
export const isLater = (revision) => isPast() && BigInt(revision) > BigInt(digits("at"));

/** An outage of the group makes no revision, so only the time tells whether it is meant. */
export const health = () => ask("ListFindings", { at_ms: (isPast() && digits("t")) || "0" });

/** @type {(mark: v1.TimelineMark) => boolean} */
export const isGroupOutage = (mark) => mark.kind === "leader" && mark.until_ms !== undefined;

/** This view when that happened. @type {(mark: v1.TimelineMark) => string} */
export const atMark = (mark) =>
  here({ at: mark.revision, t: isGroupOutage(mark) ? mark.at_ms : "" });
