// What happened, and what differs between two moments, as `quorate diff` says it.

import { entered, h } from "../core/dom.js";
import { capital, count, plural, time } from "../core/format.js";
import { atMark, isGroupOutage, isShown, timeline } from "../core/moment.js";
import { digits, here, param } from "../core/route.js";
import { askNow, askOnce, isPast } from "../core/store.js";
import { badge, card, headline, link, note, part, rest, when } from "../parts/blocks.js";

/** @import {Child} from "../core/dom.js" */

const KINDS = {
  "": "All events",
  leader: "Leaders",
  node: "Nodes",
  load: "Loads",
  move: "Moves",
  keys: "Deleted keys",
  operator: "Operators",
  milvus: "Milvus",
};

/** @type {(mark: v1.TimelineMark) => boolean} */
const isKept = (mark) => BigInt(mark.revision) >= BigInt(timeline().data?.oldest?.revision ?? 0);

/** @type {(mark: v1.TimelineMark, action?: Child) => Child} */
export const event = (mark, action) =>
  h(
    "div.event",
    { key: mark.revision, "aria-current": isShown(mark) },
    h("span.when", {}, isKept(mark) ? link(atMark(mark), time(mark.at_ms)) : time(mark.at_ms)),
    h("span.dot", { class: mark.severity, role: "img", "aria-label": mark.severity }),
    h(
      "div.grow",
      {},
      h(
        "p",
        {},
        mark.text,
        mark.ongoing && [" ", badge("error", "ongoing")],
        mark.more !== "0" && h("span.muted", {}, ` (+${count(mark.more)}\u00a0similar)`),
      ),
      (mark.actor || mark.reason) &&
        h(
          "p.muted",
          {},
          `by ${mark.actor || "an unnamed caller"}`,
          mark.reason && `: “${mark.reason}”`,
        ),
    ),
    action,
  );

/** From just before it, so that its own changes show. @type {(mark: v1.TimelineMark) => Child} */
const compareLink = (mark) => {
  const isOldest = mark.revision === timeline().data?.oldest?.revision;
  const from = String(BigInt(mark.revision) - (isOldest || isGroupOutage(mark) ? 0n : 1n));
  if (from === digits("from")) return badge("info", "Compared");
  return isKept(mark) && h("a.action", { href: here({ from }) }, "Compare");
};

/** @type {(line: v1.GetTimelineResponse) => Child} */
const events = ({ marks, marks_left_out }) => {
  const shown = marks.filter((it) => it.kind.startsWith(param("kind"))).reverse();
  /** @type {(change: Event) => void} */
  const onchange = (change) => location.assign(here({ kind: entered(change) }));
  return card(
    "Events",
    h(
      "select.button",
      { "aria-label": "Kind of event", value: param("kind"), onchange },
      Object.entries(KINDS).map(([value, label]) => h("option", { value }, label)),
    ),
    shown.length ? shown.map((it) => event(it, compareLink(it))) : note("None in this time span."),
    marks_left_out !== "0" &&
      note(`${count(marks_left_out)} more are left out. Choose a shorter time span.`),
  );
};

/** @type {(section: v1.DiffSection) => Child} */
const differences = ({ name, added, removed, changed, rows }) => {
  const counts = Object.entries({ added, removed, changed }).filter(([, number]) => number !== "0");
  return part(
    name === "items" ? "Shards and segments" : capital(name.replaceAll("_", " ")),
    h("p.muted", {}, counts.map(([word, number]) => `${count(number)} ${word}`).join(", ")),
    rows.map(({ what, was, now }) =>
      h(
        "div.difference",
        { key: what },
        h("p.mono", {}, what),
        h("p", {}, was && h("del.error", {}, was), now && h("ins.good", {}, now)),
      ),
    ),
    rest(Number(added) + Number(removed) + Number(changed), rows.length),
  );
};

/** @type {(moment: v1.Moment | undefined) => string} */
const named = (moment) => (moment ? `${time(moment.at_ms)} (revision ${moment.revision})` : "");

/** @type {(a: v1.DiffSection, b: v1.DiffSection) => number} */
const keysLast = (a, b) => Number(a.name === "keys") - Number(b.name === "keys");

const comparison = () => {
  const [from, at] = [digits("from"), digits("at")];
  if (!from)
    return card(
      "What changed",
      "",
      note(
        "Choose Compare beside an event to see what has changed with it and since. " +
          "Then drag the timeline, or click a time, to set the second moment.",
      ),
    );
  const [from_revision, to_revision] =
    at && BigInt(at) < BigInt(from) ? [at, from] : [from, at || "0"];
  const max_rows = param("rows") ? 1000 : 8;
  const answer = (isPast() ? askOnce : askNow)("CompareMoments", {
    from_revision,
    to_revision,
    max_rows,
  });
  return card(
    "What changed",
    h(
      "span.row",
      {},
      param("rows")
        ? link(here({ rows: "" }), "Fewer rows")
        : link(here({ rows: "more" }), "More rows"),
      link(here({ from: "", rows: "" }), "Stop comparing"),
    ),
    when(answer, (it) => [
      note(`From ${named(it.from)} to ${at ? named(it.to) : "now"}`),
      it.sections.length
        ? it.sections.toSorted(keysLast).map(differences)
        : note("Nothing differs."),
    ]),
  );
};

/** @type {(line: v1.GetTimelineResponse) => string} */
const eventCount = (line) => plural(line.marks.length + Number(line.marks_left_out), "event");

export const history = () => {
  const from = digits("from");
  const changes = h("div", { key: from, class: from && "compared", tabindex: -1 }, comparison());
  return when(timeline(), (line) => [
    headline(
      "info",
      `${eventCount(line)} since ${time(line.from_ms)} UTC`,
      line.oldest && `Every view can go back as far as ${named(line.oldest)}.`,
    ),
    h("div.halves", {}, events(line), changes),
  ]);
};
