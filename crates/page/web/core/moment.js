// The time line, and the moment on it that is shown.

import { digits, here } from "./route.js";
import { ask, askNow, askOnce, isPast } from "./store.js";

export const timeline = () => askNow("GetTimeline", { span_ms: digits("span") || "0" });

/** @param {string} revision */
export const moment = (revision) => askOnce("FindMoment", { revision });

/** The time that is shown; undefined while live, or not yet known. */
export const shownMs = () =>
  isPast() ? digits("t") || moment(digits("at")).data?.moment?.at_ms : undefined;

/** The time that was picked, if the revision alone does not say which moment is meant. */
const pickedMs = () => Number((isPast() && digits("t")) || -Infinity);

/**
 * An outage makes no revision. It follows the last write before it, and has that one's revision.
 * @type {(mark: v1.TimelineMark) => boolean}
 */
export const isLater = (mark) =>
  isPast() &&
  (mark.revision === digits("at")
    ? isGroupOutage(mark) && Number(mark.at_ms) > pickedMs()
    : BigInt(mark.revision) > BigInt(digits("at")));

/** The outage within which the shown moment lies. */
export const shownOutage = () =>
  timeline().data?.marks.find(
    (it) =>
      isGroupOutage(it) && Number(it.at_ms) <= pickedMs() && pickedMs() <= Number(it.until_ms),
  );

/** @type {(mark: v1.TimelineMark) => boolean} */
export const isShown = (mark) => {
  const outage = shownOutage();
  return outage ? mark === outage : !isGroupOutage(mark) && mark.revision === digits("at");
};

/** An outage of the group makes no revision, so only the time tells whether it is meant. */
export const health = () => ask("ListFindings", { at_ms: (isPast() && digits("t")) || "0" });

/** @type {(mark: v1.TimelineMark) => boolean} */
export const isGroupOutage = (mark) => mark.kind === "leader" && mark.until_ms !== undefined;

/** This view when that happened. @type {(mark: v1.TimelineMark) => string} */
export const atMark = (mark) =>
  here({ at: mark.revision, t: isGroupOutage(mark) ? mark.at_ms : "" });
