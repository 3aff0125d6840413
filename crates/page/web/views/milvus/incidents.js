// The loss of a process: what fails and what comes next while it lasts, and one line afterwards.

import { h } from "../../core/dom.js";
import { capital, count, duration, plural, time } from "../../core/format.js";
import { badge, card, entry, facts, fold, prose, rest } from "../../parts/blocks.js";
import { byProcess, clusters, findingsOf, openIncidents, sessions } from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

const OPEN_MAX = 2;
const RECENT_MAX = 3;
const STOPPED_MAX = 50;

/** @type {(text: string) => Child} */
const sentence = (text) => text && prose(capital(text));

/** @type {(label: string, text: string) => Child} */
const column = (label, text) =>
  text && h("div", {}, h("p.muted", {}, label), h("p", {}, sentence(text)));

/** @type {(incident: v1.MilvusIncident & {root: string}) => Child} */
const alert = (it) =>
  h(
    "div.banner.incident",
    { key: it.root + it.process, class: it.effect ? "error" : "warning" },
    h(
      "p",
      {},
      h("strong", {}, `Down since ${time(it.from_ms)} UTC: `),
      it.name,
      clusters().length > 1 && ` (${it.root})`,
    ),
    column("What was seen", it.why),
    column("What fails", it.effect || "nothing"),
    column("What happens next", it.next),
  );

/** @type {(some: v1.MilvusOverview[]) => Child} */
export const alerts = (some) => {
  const all = some
    .flatMap((cluster) => openIncidents(cluster).map((it) => ({ ...it, root: cluster.root })))
    .sort((a, b) => Number(!a.effect) - Number(!b.effect) || b.roles.length - a.roles.length)
    .map(alert);
  const more = all.slice(OPEN_MAX);
  return [all.slice(0, OPEN_MAX), fold(`${count(more.length)} more down`, more)];
};

/** Why the headline is not green. @type {(cluster: v1.MilvusOverview) => Child} */
export const causes = (cluster) => {
  if (openIncidents(cluster).length > 0) return alerts([cluster]);
  const all = (findingsOf(cluster) ?? []).map((it) => entry(it.reason, prose(it.text)));
  return (
    all.length > 0 &&
    h("div.card.causes", {}, all.slice(0, RECENT_MAX), rest(all.length, RECENT_MAX))
  );
};

/** @type {(incident: v1.MilvusIncident, all: v1.MilvusProcess[]) => Child} */
const record = (it, all) => {
  const troubles = all.findLast(({ process }) => process === it.process)?.troubles ?? [];
  return fold(
    [
      h("span.when", {}, time(it.from_ms)),
      it.until_ms
        ? badge("plain", `lasted ${duration(Number(it.until_ms) - Number(it.from_ms))}`)
        : badge("warning", "not replaced"),
      it.name,
    ],
    [
      facts({
        Seen: sentence(it.why),
        Effect: sentence(it.effect),
        Outcome: sentence(it.next),
        "In Quorate": sentence(troubles.join("; ")),
      }),
    ],
    it.process,
  );
};

/** @type {(cluster: v1.MilvusOverview) => Child} */
export const pastIncidents = (cluster) => {
  const [all, open] = [sessions(cluster.root).data?.processes ?? [], openIncidents(cluster)];
  const past = cluster.incidents.filter((it) => !open.includes(it)).map((it) => record(it, all));
  const stopped = byProcess(all)
    .filter(({ roles }) => roles.every((it) => it.cause === "stopped"))
    .sort((a, b) => Number(b.ended_at_ms) - Number(a.ended_at_ms))
    .slice(0, STOPPED_MAX)
    .map((it) => entry(it.process, `${time(it.ended_at_ms ?? 0)} ${it.name}`, sentence(it.why)));
  return (
    past.length + stopped.length > 0 &&
    card(
      "Past incidents",
      count(past.length),
      past.slice(0, RECENT_MAX),
      fold(plural(past.length - RECENT_MAX, "older incident"), past.slice(RECENT_MAX), "older"),
      fold(plural(stopped.length, "clean exit"), stopped),
    )
  );
};

/** @type {(some: v1.MilvusOverview[]) => Child} */
export const blindSpots = (some) => {
  const all = [...new Set(some.flatMap((it) => it.blind_spots))];
  return (
    all.length > 0 &&
    card(
      "What Quorate cannot see",
      "",
      all.map((it) => h("p.note", {}, sentence(it))),
    )
  );
};
