// Milvus as its keys show it: what `quorate milvus processes`, `channels` and `collections` say.

import { h } from "../../core/dom.js";
import { count } from "../../core/format.js";
import { param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { badge, card, headline, link, mono, note, prose, split, when } from "../../parts/blocks.js";
import { pager, table } from "../../parts/table.js";
import {
  ago,
  byProcess,
  chosen,
  collectionList,
  described,
  heading,
  loadState,
  PAGE,
  sessions,
  status,
} from "./cluster.js";
import { owner, select, selection } from "./details.js";
import { blindSpots, causes, pastIncidents } from "./incidents.js";

/** @import {Child} from "../../core/dom.js" */

/** @type {(role: v1.MilvusRole) => Child} */
const roleFigure = ({ role, alive, down }) =>
  h(
    "div.figure",
    { key: role },
    h("p.muted", {}, role),
    h(
      "p.row",
      {},
      h("span.value", {}, count(alive)),
      down !== "0" && badge("error", `${count(down)} down`),
    ),
  );

/** @type {(root: string) => Child} */
const processes = (root) =>
  when(sessions(root), (data) => {
    const living = byProcess(data.processes).filter((it) => it.state !== "ended");
    const first = Number(param("processes")) || 0;
    return card(
      "Processes",
      count(living.length),
      table(living.slice(first, first + PAGE), (it) => it.process, {
        Process: (it) => [
          link(select({ process: it.process }), it.name),
          it.state === "running" && h("p.muted", {}, it.why),
        ],
        State: (it) => status(it.state),
        Address: (it) => mono(it.address),
        Version: (it) => it.version,
        ">Lease renewed": (it) => ago(it.renewed_ago_ms),
      }) || note("No process has a session."),
      pager("processes", living.length > first + PAGE ? String(first + PAGE) : ""),
      data.remarks.map(note),
    );
  });

/** @type {(root: string) => Child} */
const channels = (root) =>
  when(
    ask("ListMilvusChannels", { read, root, page_size: PAGE, page_token: param("channels") }),
    (data) => [
      table(data.channels, (it) => it.channel, {
        Channel: (it) => link(select({ channel: it.channel }), mono(it.channel)),
        Condition: (it) => status(it.condition),
        Collection: (it) => (it.physical ? "(physical channel)" : it.collection),
        Owner: owner,
        ">Checkpoint": (it) => ago(it.checkpoint_age_ms),
      }) || note("There are no data channels."),
      pager("channels", data.next_page_token),
      data.remarks.map(note),
    ],
  );

/** @type {(root: string) => Child} */
const collections = (root) =>
  collectionList(root, (all) =>
    table(all, (it) => it.collection_id, {
      Collection: (it) => link(select({ collection: it.collection_id }), it.name || "(no name)"),
      State: loadState,
      Database: (it) => it.database,
      ">Shards": (it) => count(it.shards),
      ">Replicas": (it) => count(it.contents?.replicas.length ?? 0),
      ">Segments": (it) => count(it.contents?.segments ?? 0),
      ">Rows": (it) => count(it.contents?.rows ?? 0),
    }),
  );

export const milvus = () =>
  when(described(), ({ remarks }) => {
    const cluster = chosen();
    if (!cluster)
      return headline(
        "plain",
        "No Milvus keeps its keys here",
        prose(
          "Move one in with `quorate etcd import`, or allow a new one with `quorate milvus new`.",
        ),
      );
    const { root } = cluster;
    return [
      heading(cluster),
      causes(cluster),
      remarks.map(note),
      h("div.card.figures.roles", {}, cluster.roles.map(roleFigure)),
      split(
        [
          processes(root),
          pastIncidents(cluster),
          card("Collections", count(cluster.collections), collections(root)),
          card("Data channels", count(cluster.channels), channels(root)),
          blindSpots([cluster]),
        ],
        selection(root),
      ),
    ];
  });
