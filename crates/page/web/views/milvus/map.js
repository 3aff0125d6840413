// The map of a Milvus that places everything itself: processes, channels and segments by its keys.

import { h } from "../../core/dom.js";
import { count, plural } from "../../core/format.js";
import { param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { card, legend, link, note, part, rest, split, when } from "../../parts/blocks.js";
import {
  byProcess,
  collectionList,
  collectionPage,
  heading,
  loadState,
  sessions,
  status,
  toneOf,
} from "./cluster.js";
import { owner, select, selection } from "./details.js";
import { causes } from "./incidents.js";

/** @import {Child} from "../../core/dom.js" */
/** @import {Process} from "./cluster.js" */
/** @typedef {{channels: v1.MilvusChannel[], collections: v1.MilvusCollection[]}} Scene */

const CHANNELS_MAX = 1000;
/** Of each tier, of each tile, of each collection, and of each shard. */
const TILES_MAX = 36;
const ITEMS_MAX = 60;
const SHARDS_MAX = 4;
const SEGMENTS_MAX = 14;
/** A process stands in the first that has one of its roles. */
const TIERS = Object.entries({
  "Coordinators and proxies": /coord$|^proxy$/,
  "Writing and indexing": /^(streaming|data|index)node$/,
  Searching: /^querynode$/,
  Others: /^/,
});

/** Neighbours get colours far apart. @type {(scene: Scene, id?: string) => number} */
const hue = ({ collections }, id) =>
  255 + 150 * collections.findIndex((it) => it.collection_id === id);

/** @type {(label: string, items: Child[]) => Child} */
const holding = (label, items) =>
  h("span.row", {}, h("span.muted", {}, label), h("span.items", {}, items.slice(0, ITEMS_MAX)));

/** @type {(process: Process, scene: Scene) => Child} */
const holdings = ({ roles, server_id = "" }, scene) => {
  const channels = scene.channels
    .filter((it) => it.owner === server_id)
    .map((it) => h("i.item.shard", { "--hue": hue(scene, it.collection_id), title: it.channel }));
  const served = scene.collections
    .filter((it) => it.contents?.replicas.some(({ nodes }) => nodes.includes(server_id)))
    .map((it) => h("i.item.replica", { "--hue": hue(scene, it.collection_id), title: it.name }));
  return [
    roles.length > 1 &&
      h("span.muted", {}, roles.map((it) => it.role.replace(/coord$/, "")).join(", ")),
    channels.length > 0 && holding(plural(channels.length, "channel"), channels),
    served.length > 0 && holding(`In ${plural(served.length, "replica")}`, served),
  ];
};

/** @type {(process: Process, scene: Scene) => Child} */
const tile = (it, scene) =>
  h(
    "a.tile",
    {
      key: it.process,
      href: select({ process: it.process }),
      class: it.state === "ended" ? "lost" : toneOf(it.state),
      "aria-current": it.process === param("process"),
    },
    h("span.ends", {}, h("strong", {}, it.name), status(it.state === "ended" ? "gone" : it.state)),
    h("span.muted", {}, it.address),
    holdings(it, scene),
  );

/** @type {(cluster: v1.MilvusOverview, all: v1.MilvusProcess[], scene: Scene) => Child} */
const tiers = ({ incidents }, all, scene) => {
  const missed = incidents.filter((it) => it.reported).map((it) => it.process);
  const shown = byProcess(all).filter((it) => it.state !== "ended" || missed.includes(it.process));
  if (shown.length === 0) return note("No process has a session.");
  const groups = Map.groupBy(shown, ({ roles }) =>
    TIERS.findIndex(([, pattern]) => roles.some((it) => pattern.test(it.role))),
  );
  return TIERS.map(([title], index) => {
    const group = groups.get(index) ?? [];
    // Where not all fit, those in trouble must.
    if (group.length > TILES_MAX)
      group.sort((a, b) => Number(a.state === "running") - Number(b.state === "running"));
    const tiles = group.slice(0, TILES_MAX).map((it) => tile(it, scene));
    const named = group.every((it) => it.name.startsWith("standalone")) ? "All roles" : title;
    return (
      tiles.length > 0 && part(named, h("div.tiles", {}, tiles), rest(group.length, TILES_MAX))
    );
  });
};

/** @type {(name: string, shard?: v1.MilvusShard, channel?: v1.MilvusChannel) => Child} */
const lane = (name, shard, channel) => {
  const [segments, growing] = [Number(shard?.segments ?? 0), Number(shard?.growing ?? 0)];
  const length = Math.min(segments, SEGMENTS_MAX);
  return h(
    "a.lane",
    {
      key: name,
      href: select({ channel: name }),
      title: `${name}: ${plural(segments, "segment")}`,
    },
    h(
      "span.items.grow",
      {},
      h("i.item.shard"),
      Array.from({ length }, (_, at) =>
        h("i.item", { class: at >= length - growing && "unsettled" }),
      ),
      segments > length && `+${count(segments - length)}`,
    ),
    channel &&
      (channel.condition === "ok" ? `written by ${owner(channel)}` : status(channel.condition)),
  );
};

/** @type {(collection: v1.MilvusCollection, scene: Scene) => Child} */
const collection = (it, scene) => {
  const { rows = 0, shards = [] } = it.contents ?? {};
  const channels = scene.channels.filter((one) => one.collection_id === it.collection_id);
  const names = [...new Set([...channels, ...shards].map((one) => one.channel))];
  return h(
    "div.entry",
    { key: it.collection_id, "--hue": hue(scene, it.collection_id) },
    h(
      "div.row",
      {},
      h(
        "strong.grow",
        {},
        link(
          select({ collection: it.collection_id }),
          it.database !== "default" && `${it.database}/`,
          it.name || it.collection_id,
        ),
      ),
      h("span.muted", {}, plural(rows, "row")),
      loadState(it),
    ),
    names.slice(0, SHARDS_MAX).map((name) =>
      lane(
        name,
        shards.find((one) => one.channel === name),
        channels.find((one) => one.channel === name),
      ),
    ),
    rest(names.length, SHARDS_MAX),
  );
};

/** @type {(cluster: v1.MilvusOverview) => Child} */
export const milvusMap = (cluster) => {
  const { root } = cluster;
  const page = collectionPage(root);
  const listed = ask("ListMilvusChannels", { read, root, page_size: CHANNELS_MAX }).data;
  const scene = {
    channels: listed?.channels.filter((it) => !it.physical && it.condition !== "dropped") ?? [],
    collections: page.data?.collections ?? [],
  };
  const processes = card(
    "Processes",
    "Milvus' keys do not tell which query node holds a segment",
    when(sessions(root), (data) => tiers(cluster, data.processes, scene)),
    legend({
      Channel: "item shard",
      Segment: "item",
      "Not flushed": "item unsettled",
      Replica: "item replica",
    }),
    listed?.next_page_token && note(`Only the first ${count(CHANNELS_MAX)} channels are counted.`),
    Number(cluster.collections) > scene.collections.length &&
      note("Only replicas of the listed collections are counted."),
  );
  const collections = card(
    "Collections",
    "Segments by channel",
    collectionList(root, (all) => all.map((it) => collection(it, scene))),
  );
  return [heading(cluster), causes(cluster), split(processes, [selection(root), collections])];
};
