// The time line above every view: drag it, or step from event to event.

import { entered, h } from "../core/dom.js";
import { share, time } from "../core/format.js";
import { atMark, isLater, isShown, moment, shownMs, timeline } from "../core/moment.js";
import { atRevision, digits, here } from "../core/route.js";
import { isPast, redraw } from "../core/store.js";
import { icon } from "../parts/blocks.js";

/** @import {Child} from "../core/dom.js" */
/** @typedef {v1.GetTimelineResponse} Line */

const SPANS = {
  All: "",
  "5 min": "300000",
  "1 hour": "3600000",
  "6 hours": "21600000",
  "1 day": "86400000",
};
/** Every moment has to be rebuilt by the member, so it is asked only where the hand rests. */
const REST_MS = 150;

/** Where the handle is, until the address has followed. @type {number | undefined} */
let heldMs;
let timer = 0;

/** Each step ends a bucket; the last is live. @type {(line: Line, step: number) => void} */
const drag = ({ buckets, oldest }, step) => {
  const [revision, end] = [buckets[step - 1]?.revision ?? "0", buckets[step]?.from_ms];
  const isGone = oldest && BigInt(revision) < BigInt(oldest.revision);
  const past = isGone ? { at: oldest.revision, t: "" } : { at: revision, t: end ?? "" };
  heldMs = Number(end ?? Infinity);
  clearTimeout(timer);
  timer = window.setTimeout(() => {
    heldMs = undefined;
    location.replace(end ? here(past) : atRevision(""));
    redraw();
  }, REST_MS);
  redraw();
};

/** A root keeps a trickle visible beside a burst. @type {(line: Line) => Child} */
const activity = ({ buckets }) => {
  const heights = buckets.map((bucket) => Math.sqrt(Number(bucket.changes)));
  const top = Math.max(1, ...heights);
  const d = heights.map((height, x) => `M${x + 0.08} 1v${-height / top}h.84V1Z`).join("");
  const viewBox = `0 0 ${buckets.length} 1`;
  return h("svg", { viewBox, preserveAspectRatio: "none", "aria-hidden": true }, h("path", { d }));
};

/** @type {(line: Line) => Child} */
const track = (line) => {
  const steps = line.buckets.length;
  const [start, length] = [
    Number(line.buckets[0]?.from_ms ?? line.from_ms),
    steps * Number(line.bucket_ms),
  ];
  /** @type {(ms: string | number) => number} */
  const x = (ms) => Math.max(0, Math.min(1, share(Number(ms) - start, length)));
  const ms = heldMs ?? Number(shownMs() ?? Infinity);
  const from = digits("from") && moment(digits("from")).data?.moment?.at_ms;
  const isLive = ms === Infinity;
  return [
    h(
      "div.track",
      { class: isLive ? "info" : "past" },
      activity(line),
      h("span.gone", { "--x": x(line.oldest?.at_ms ?? 0) }),
      from &&
        h("span.between", { "--x": Math.min(x(from), x(ms)), "--to": Math.max(x(from), x(ms)) }),
      line.marks.map(
        (it) =>
          it.until_ms &&
          h("span.outage.error", { "--x": x(it.at_ms), "--to": it.ongoing ? 1 : x(it.until_ms) }),
      ),
      h("span.handle", { "--x": x(ms) }),
      h("input", {
        type: "range",
        max: steps,
        value: isLive ? steps : Math.min(steps - 1, Math.floor(x(ms) * steps + 1e-6)),
        "aria-label": "Moment",
        "aria-valuetext": isLive ? "live" : `${time(ms)} UTC`,
        oninput: (/** @type {Event} */ event) => drag(line, Number(entered(event))),
      }),
      line.marks.map((mark) =>
        h("span.mark", {
          class: mark.severity,
          "--x": x(mark.at_ms),
          title: `${time(mark.at_ms)} ${mark.text}`,
          onclick: () => location.assign(atMark(mark)),
        }),
      ),
    ),
    h(
      "p.axis",
      {},
      h("span", {}, `${time(start)} UTC`),
      h("span", {}, isLive ? "Drag to go back in time" : `Showing ${time(ms)}`),
      h("span", {}, time(line.to_ms)),
    ),
  ];
};

/** @type {(label: string, content: Child, address: string | undefined) => Child} */
const jump = (label, content, address) =>
  h(
    "button.button",
    {
      "aria-label": label,
      title: label,
      "aria-disabled": address === undefined,
      onclick: () => address !== undefined && location.assign(address),
    },
    content,
  );

/** @type {(event: Event) => void} */
const chooseSpan = (event) => location.assign(here({ span: entered(event) }));

export const scrubber = () => {
  const { data, error } = timeline();
  const previous = data?.marks.findLast((it) => !isShown(it) && !isLater(it));
  const next = data?.marks.find(isLater);
  const live = isPast() ? atRevision("") : undefined;
  return h(
    "div.scrubber",
    {},
    h(
      "div.grow",
      {},
      data ? track(data) : h("p.muted", {}, error && `No timeline: ${error.message}`),
    ),
    h(
      "div.row",
      {},
      jump("Previous event", icon("M14 6l-6 6 6 6"), previous && atMark(previous)),
      jump("Next event", icon("M10 6l6 6-6 6"), next ? atMark(next) : live),
      jump("Now", "Now", live),
      h(
        "select.button",
        { "aria-label": "Time span", value: digits("span"), onchange: chooseSpan },
        Object.entries(SPANS).map(([label, value]) => h("option", { value }, label)),
      ),
    ),
  );
};
