// What the views of a Milvus share: which one is chosen, its headline, and its processes.

import { h } from "../../core/dom.js";
import { byName, duration, plural } from "../../core/format.js";
import { health } from "../../core/moment.js";
import { param, to, view } from "../../core/route.js";
import { ask, isPast, read } from "../../core/store.js";
import { badge, headline, note, when } from "../../parts/blocks.js";
import { collectionSearch, endOfSearch } from "../../parts/search.js";
import { pager } from "../../parts/table.js";

/** @import {Child} from "../../core/dom.js" */
/** @import {Tone} from "../../parts/blocks.js" */
/** @typedef {v1.MilvusProcess & {name: string, roles: v1.MilvusProcess[]}} Process */

export const PAGE = 100;
const ROWS_NOTE = "Unflushed rows may be missing, and deleted ones count until a compaction.";
/**
 * Whether `quorate health --milvus` fails on it.
 * @type {(finding: v1.Finding) => boolean}
 */
export const troublesMilvus = ({ impact }) => ["IMPACT_FAILS", "IMPACT_MAY_FAIL"].includes(impact);
/** @type {Record<string, Tone>} */
const TONES = {
  running: "good",
  ok: "good",
  loaded: "good",
  loading: "info",
  standby: "info",
  stopping: "warning",
  stalled: "warning",
  unheard: "warning",
  unreadable: "warning",
  unregistered: "error",
  disconnected: "error",
  silent: "error",
  gone: "error",
  orphaned: "error",
  stuck: "error",
};

/** @type {(state: string) => Tone} */
export const toneOf = (state) => TONES[state] ?? "plain";

/** @type {(state: string) => Child} */
export const status = (state) => badge(toneOf(state), state);

/** @type {(ms: string | undefined) => string} */
export const ago = (ms) => (ms === undefined ? "–" : `${duration(ms)} ago`);

export const described = () => ask("DescribeMilvus", { read });

export const clusters = () => described().data?.clusters ?? [];

export const chosen = () => clusters().find((it) => it.root === param("root")) ?? clusters()[0];

/** Whether Quorate keeps the keys of a Milvus, and places nothing itself. */
export const isOnlyEtcd = () => {
  const [own, space] = [ask("GetStatus", { read }).data, ask("DescribeKeySpace", { read }).data];
  const placed = own && own.nodes_up + own.nodes_stopping + own.nodes_down + own.channels;
  // Until that is known, "no nodes" must not flash up.
  const mayHaveMilvus = described().data?.clusters.length !== 0;
  return mayHaveMilvus && placed === 0 && own?.collections === "0" && !space?.is_query_coordinator;
};

/** @param {string} root */
export const collectionPage = (root) =>
  ask("ListMilvusCollections", { read, root, page_size: PAGE, page_token: param("collections") });

/** @type {(root: string, collection: string) => ReturnType<typeof collectionPage>} */
export const lookUp = (root, collection) =>
  ask("ListMilvusCollections", { read, root, collection, page_size: PAGE });

/**
 * A page of the collections, or those that are looked up.
 * @type {(root: string, draw: (all: v1.MilvusCollection[]) => Child) => Child}
 */
export const collectionList = (root, draw) => {
  const text = param("find");
  const none = text ? "No collection has exactly this name or ID." : "There are no collections.";
  return [
    collectionSearch(),
    when(text ? lookUp(root, text) : collectionPage(root), (data) => [
      draw(data.collections),
      note(data.collections.length ? ROWS_NOTE : none),
      !text && pager("collections", data.next_page_token),
      text && data.next_page_token && note("More databases have one. Type `DATABASE/NAME`."),
      data.remarks.map(note),
    ]),
    endOfSearch(),
  ];
};

/** @param {string} root */
export const sessions = (root) =>
  ask("ListMilvusProcesses", { read, root, ended: true, page_size: 10_000 });

/** @type {(collection: v1.MilvusCollection) => Child} */
export const loadState = (it) => status((it.state === "created" && it.contents?.load) || it.state);

/** @type {(roles: string[]) => string} */
const kindOf = (roles) => {
  if (new Set(roles).size === 1) return String(roles[0]);
  if (roles.includes("proxy") && roles.includes("querynode")) return "standalone";
  const main = roles.find((it) => ["mixcoord", "streamingnode"].includes(it));
  return main ?? (roles.every((it) => it.endsWith("coord")) ? "coordinators" : roles.join(", "));
};

/** Each has the state of the role that is worst off. @type {(all: v1.MilvusProcess[]) => Process[]} */
export const byProcess = (all) =>
  [...Map.groupBy(all, (it) => it.process).values()]
    .flatMap((roles) => {
      roles.sort((a, b) => byName(a.role, b.role));
      const living = roles.filter((it) => it.state !== "ended");
      const main = living.findLast((it) => it.state !== "running") ?? living.at(-1) ?? roles.at(-1);
      if (!main) return [];
      const name = `${kindOf(roles.map((it) => it.role))} ${main.server_id ?? ""}`;
      const waits = main.state === "running" && living.every((it) => it.standby);
      return { ...main, name, roles, state: waits ? "standby" : main.state };
    })
    .sort((a, b) => byName(a.name, b.name));

/** @type {(cluster: v1.MilvusOverview) => v1.MilvusIncident[]} */
export const openIncidents = (cluster) =>
  cluster.incidents.filter((it) => it.reported && !it.until_ms);

/**
 * Nothing while all is well with them.
 * @type {(some: v1.MilvusOverview[], notes: v1.Finding[]) => [Tone, string] | undefined}
 */
export const trouble = (some, notes) => {
  const [is, has] = isPast() ? ["was", "had"] : ["is", "has"];
  if (some.some((it) => openIncidents(it).some(({ effect }) => effect)))
    return ["error", `Milvus ${has} an outage`];
  if (notes.length === 0) return undefined;
  if (some.length > 0 && some.every((it) => it.roles.every(({ alive }) => alive === "0")))
    return ["error", `Milvus ${is} not running`];
  if (notes.every((it) => it.reason === "milvus_recovering"))
    return ["warning", `Milvus ${is} recovering`];
  return notes.some((it) => it.impact === "IMPACT_FAILS")
    ? ["error", `Milvus ${is} not fully working`]
    : ["warning", `Milvus ${isPast() ? "needed" : "needs"} attention`];
};

/** @type {(cluster: v1.MilvusOverview) => v1.Finding[] | undefined} */
export const findingsOf = ({ root }) =>
  health().data?.findings.filter(
    (it) => troublesMilvus(it) && (clusters().length === 1 || it.text.includes(` ${root}`)),
  );

/** @type {(cluster: v1.MilvusOverview) => Child} */
export const heading = (cluster) => {
  const [totals, notes] = [collectionPage(cluster.root).data?.totals[0], findingsOf(cluster)];
  const [tone, title] =
    trouble([cluster], notes ?? []) ??
    (notes ? ["good", `Milvus ${isPast() ? "was" : "is"} running`] : ["plain", "Milvus"]);
  const more = [
    cluster.root,
    `${plural(cluster.processes, "process", "processes")} up`,
    plural(cluster.collections, "collection"),
    totals && `${plural(totals.rows, "row")} in ${plural(totals.segments, "segment")}`,
  ];
  const choices = clusters().map(({ root }) =>
    h("a.button", { href: to(view(), { root }), "aria-current": root === cluster.root }, root),
  );
  return [
    choices.length > 1 && h("nav.row", { "aria-label": "Milvus clusters" }, choices),
    headline(tone, title, more.filter(Boolean).join(" · ")),
  ];
};
