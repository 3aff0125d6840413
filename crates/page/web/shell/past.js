// What stands in for a view until the moment in its address can be shown.

import { timeline } from "../core/moment.js";
import { atRevision, digits, here, param, view } from "../core/route.js";
import { ask, askOnce, isPast, read } from "../core/store.js";
import { headline, link, prose } from "../parts/blocks.js";

/** @import {Child} from "../core/dom.js" */

/** @type {Record<string, number>} */
const UNIT_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

/** @type {(text: string) => {ago_ms: string} | {at_ms: string} | undefined} */
const parse = (text) => {
  const [, number, unit = ""] = /^(\d{1,6})([smhd])$/.exec(text) ?? [];
  if (number) return { ago_ms: String(Number(number) * Number(UNIT_MS[unit])) };
  // An address turns the plus of a time zone into a space.
  const ms = /^\d{4}-.+T.+(Z|[ +-]\d\d:\d\d)$/.test(text) && Date.parse(text.replace(" ", "+"));
  return ms && ms > 0 ? { at_ms: String(ms) } : undefined;
};

/** @type {(name: string, refusal: {reason?: string, message: string}) => Child} */
const refused = (name, { reason, message }) => {
  const oldest = timeline().data?.oldest?.revision;
  const title = reason === "PAST_GONE" ? "That is too far back" : "That moment cannot be shown";
  return headline("plain", title, [
    prose(message),
    oldest && [". ", link(here({ [name]: oldest, t: "" }), "Go to the oldest moment")],
  ]);
};

/** A revision replaces the time, so a shared address stays put. @type {(name: string) => Child} */
const resolve = (name) => {
  const request = parse(param(name));
  if (!request)
    return refused(name, {
      message: `\`${name}\` takes a revision, an age like \`10m\`, or \`2026-03-01T14:30:00Z\``,
    });
  const { data, error } = askOnce("FindMoment", request);
  const time = name === "at" && { t: data?.asked_ms ?? "" };
  if (data?.moment) location.replace(here({ [name]: data.moment.revision, ...time }));
  return error ? refused(name, error) : headline("plain", "Finding that moment…", "");
};

export const isRebuilding = () => {
  const status = isPast() && ask("GetStatus", { read });
  return status && !status.data && !status.error;
};

/** Nothing once the view can be drawn. @type {() => Child} */
export const beforeMoment = () => {
  const named = ["at", "from"].find((name) => param(name) && !digits(name));
  if (named) return resolve(named);
  // One call waits for all: a browser has six connections, and the live status needs one.
  if (isRebuilding() && view() !== "timeline")
    return headline("plain", "Rebuilding that moment…", [
      "The first look back can take as long as a restart of this member. ",
      link(atRevision(""), "Cancel"),
    ]);
  const refusal = isPast() ? ask("GetStatus", { read }).error : undefined;
  return refusal?.status ? refused("at", refusal) : undefined;
};
