// Is all well? What `quorate status` and `quorate health` say, and the rates of this member.

import { h } from "../core/dom.js";
import { bytes, count, duration, plural, share, time, variant } from "../core/format.js";
import { health, isLater, shownMs, timeline } from "../core/moment.js";
import { digits, to } from "../core/route.js";
import { ask, askNow, askOnce, isOld, isPast, read } from "../core/store.js";
import {
  badge,
  card,
  entry,
  figure,
  headline,
  link,
  mono,
  note,
  prose,
  when,
} from "../parts/blocks.js";
import { curve } from "../parts/curve.js";
import { table } from "../parts/table.js";
import { event } from "./history.js";
import { clusters, isOnlyEtcd, openIncidents, trouble, troublesMilvus } from "./milvus/cluster.js";
import { alerts, blindSpots } from "./milvus/incidents.js";

/** @import {Child} from "../core/dom.js" */
/** @import {Tone} from "../parts/blocks.js" */

/** For each reason, so that a hundred symptoms do not bury their cause. */
const FINDINGS_MAX = 3;
/** All that a member keeps. */
const ALL_RATES_MS = "21600000";

/** @type {(finding: v1.Finding) => {tone: Tone, word: string, title: string}} */
const grade = (finding) => {
  if (troublesMilvus(finding)) {
    const tone = finding.impact === "IMPACT_FAILS" ? "error" : "warning";
    return { tone, word: "Milvus", title: "healthy" };
  }
  switch (finding.severity) {
    case "SEVERITY_NOTE":
      return { tone: "info", word: "note", title: "healthy" };
    case "SEVERITY_WARNING":
      return { tone: "warning", word: "warning", title: "working, with warnings" };
    case "SEVERITY_DAMAGED":
      return { tone: "error", word: "damaged", title: "damaged" };
    default:
      return { tone: "error", word: "unhealthy", title: "unhealthy" };
  }
};

/** @type {(finding: v1.Finding) => boolean} */
const isOutage = ({ text }) =>
  clusters()
    .flatMap(openIncidents)
    .some((it) => it.effect && text.includes(it.name));

/** @type {(finding: v1.Finding) => Child} */
const finding = (it) =>
  h(
    "div.finding",
    { key: it.reason },
    badge(isOutage(it) ? "error" : grade(it).tone, grade(it).word),
    entry("text", prose(it.text), it.remedy && ["Remedy: ", prose(it.remedy)]),
  );

const leadership = () => {
  if (isPast()) return "As far as the history tells: members and disks are not judged.";
  const header = ask("GetStatus", { read }).data?.header;
  if (!header) return "";
  const leader = header.leader === "0" ? "No leader is known" : `Member ${header.leader} leads`;
  return `${leader} in term ${header.term} · revision ${header.revision}`;
};

const verdict = () => {
  const answer = health();
  if (answer.error || isOld(answer))
    return headline(
      "plain",
      "Health is unknown",
      prose(answer.error?.message ?? "The last answer is too old."),
    );
  if (!answer.data) return headline("plain", "Checking health…", leadership());
  const { findings } = answer.data;
  const { tone = "good", title = "healthy" } =
    findings.map(grade).find((it) => it.title !== "healthy") ?? {};
  const group = `The group ${isPast() ? "was" : "is"} ${title}`;
  const ofMilvus = trouble(clusters(), findings.filter(troublesMilvus));
  // A group that fails is the likelier cause.
  return ofMilvus && tone !== "error"
    ? headline(...ofMilvus, `${group} · ${leadership()}`)
    : headline(tone, group, leadership());
};

const findingList = () => {
  const answer = health();
  // The line under the headline says what the note `past` says.
  const findings = answer.data?.findings.filter((it) => it.reason !== "past") ?? [];
  const rows = [...Map.groupBy(findings, (it) => it.reason).values()].map((alike) => [
    alike.slice(0, FINDINGS_MAX).map(finding),
    alike.length > FINDINGS_MAX && note("`quorate health` lists more of this kind."),
  ]);
  return rows.length > 0 && !isOld(answer) && card("Findings", count(findings.length), rows);
};

/** @type {(status: v1.BackupStatus) => Child} */
const backupLag = ({ lag_ms, through_ms, error, timeline }) => {
  const unsaved = lag_ms === "0" ? "nothing to back up yet" : "nothing is uploaded yet";
  const state = timeline ? `saved up to ${time(through_ms)}` : unsaved;
  return figure("Backup lag", duration(Number(lag_ms)), error ? "uploads are failing" : state);
};

/** @type {(status: v1.GetStatusResponse) => Child} */
const ownFigures = (it) => [
  figure(
    "Nodes up",
    count(it.nodes_up),
    `${count(it.nodes_stopping)} stopping, ${count(it.nodes_down)} down`,
  ),
  figure(
    "Collections loaded",
    count(it.collections_loaded),
    `of ${count(it.collections)}, ${count(it.collections_loading)} loading`,
  ),
  it.channels > 0 &&
    figure("Channels watched", count(it.channels_watched), `of ${count(it.channels)}`),
  figure("Segments", count(it.segments), plural(it.query_nodes, "query node")),
];

/** @type {<F extends string>(rows: Record<F, string>[], ...fields: F[]) => number} */
const sum = (rows, ...fields) =>
  rows.flatMap((row) => fields.map((it) => Number(row[it]))).reduce((a, b) => a + b, 0);

const milvusFigures = () => {
  const all = clusters();
  const totals = ask("ListMilvusCollections", { read, page_size: 1 }).data?.totals;
  if (all.length === 0) return undefined;
  const down = all.flatMap((it) => it.incidents).filter((it) => it.reported).length;
  const unwell = sum(all, "channels_orphaned", "channels_stalled", "channels_stuck");
  return [
    figure("Milvus processes up", count(sum(all, "processes")), `${count(down)} down`),
    figure(
      "Collections",
      count(sum(all, "collections")),
      totals && `${count(sum(totals, "collections_loaded"))} loaded`,
    ),
    totals &&
      figure(
        "Rows",
        count(sum(totals, "rows")),
        `in ${plural(sum(totals, "segments"), "segment")}`,
      ),
    figure("Data channels", count(sum(all, "channels")), `${count(unwell)} in trouble`),
  ];
};

const figures = () => {
  const backup = health().data?.backup;
  const space = ask("DescribeKeySpace", { read }).data;
  return when(ask("GetStatus", { read }), (it) =>
    h(
      "div.card.figures",
      {},
      isOnlyEtcd() ? milvusFigures() : ownFigures(it),
      space &&
        figure("Keys", count(space.keys), `${bytes(space.bytes)} of ${bytes(space.quota_bytes)}`),
      backup && backupLag(backup),
    ),
  );
};

/** @type {(rates: v1.GetRatesResponse) => Child} */
const curves = ({ samples }) => {
  if (samples.length < 2)
    return note(
      "No samples for this time. A member keeps up to six hours of them, since its start.",
    );
  /** @type {(title: string, counted: "writes" | "reads") => Child} */
  const rate = (title, counted) =>
    curve(
      title,
      "/s",
      samples.map((it) => ({
        ms: Number(it.at_ms),
        value: 1000 * share(it[counted], it.span_ms),
        isIdle: false,
      })),
    );
  /** @type {(title: string, us: (sample: v1.RateSample) => number) => Child} */
  const sync = (title, us) =>
    curve(
      title,
      "ms",
      samples.map((it) => ({
        ms: Number(it.at_ms),
        value: us(it) / 1000,
        isIdle: it.syncs === "0",
      })),
    );
  return h(
    "div.curves",
    {},
    rate("Writes", "writes"),
    rate("Linearizable reads", "reads"),
    sync("Mean disk sync", (it) => share(it.sync_total_us, it.syncs)),
    sync("Slowest disk sync", (it) => Number(it.sync_max_us)),
  );
};

const rates = () => {
  const [span_ms, until_ms] = [digits("span") || ALL_RATES_MS, shownMs()];
  if (isPast() && !until_ms) return undefined;
  const answer = (isPast() ? askOnce : askNow)("GetRates", { read, span_ms, until_ms });
  return card("Rates", "As this member counts them", when(answer, curves));
};

/** @type {(member: v1.Member) => Child} */
const memberState = ({ reachable, state }) =>
  reachable
    ? badge(state === "MEMBER_STATE_LEADER" ? "info" : "plain", variant(state))
    : badge("error", "unreachable");

const members = () =>
  isPast()
    ? note("Members are known for the present only. Leader changes are among the events.")
    : when(
        askNow("ListMembers", { read }),
        (data) =>
          table(data.members, (it) => it.member, {
            Member: (it) => `Member ${it.member}`,
            State: memberState,
            Address: (it) => mono(it.client_address),
            ">Log index": (it) => (it.applied_index === "0" ? "–" : it.applied_index),
          }) || note("This member belongs to no group yet."),
      );

const latest = () =>
  when(timeline(), ({ marks }) => {
    const shown = marks
      .filter((it) => !isLater(it))
      .slice(-4)
      .reverse();
    return shown.length ? shown.map((it) => event(it)) : note("Nothing notable in this time span.");
  });

export const overview = () => [
  verdict(),
  alerts(clusters()),
  isOnlyEtcd() ? [figures(), findingList()] : [findingList(), figures()],
  rates(),
  h(
    "div.halves",
    {},
    card("Members", "", members()),
    card("Latest events", link(to("timeline"), "All events"), latest()),
  ),
  blindSpots(clusters()),
];
