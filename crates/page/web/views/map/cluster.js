// The nodes and collections that all parts of the map refer to, and links to them.

import { h } from "../../core/dom.js";
import { share } from "../../core/format.js";
import { digits, here, param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { link, mono } from "../../parts/blocks.js";

/** @import {Child} from "../../core/dom.js" */
/** @typedef {import("../../core/store.js").Answer<v1.DescribeCollectionResponse>} Described */

const COLOURS = 12;
const NOTHING = {
  node: "",
  collection: "",
  replica: "",
  shard: "",
  segment: "",
  channel: "",
  whatif: "",
  page: "",
};

/** The address at which only this is selected. @type {(what: Partial<typeof NOTHING>) => string} */
export const select = (what) => here({ ...NOTHING, ...what });

export const nodePage = () =>
  ask("ListNodes", { read, page_size: 1000, page_token: param("nodes") });

export const collectionPage = () =>
  ask("ListCollections", { read, page_size: 100, page_token: param("collections") });

/** @type {(collection: v1.Calls["DescribeCollection"]["request"]["collection"]) => Described} */
const describe = (collection) => ask("DescribeCollection", { read, collection });

/** The text that is looked up may be a name in any database, an ID, or `DATABASE/NAME`. */
export const lookups = () => {
  const text = param("find");
  const [, database, name] = /^([^/]+)\/(.+)$/.exec(text) ?? [];
  const collection_ids = digits("find") && BigInt(text) < 2n ** 63n ? [text] : [];
  return {
    named: ask("ListCollections", { read, name: text, collection_ids, page_size: 100 }),
    qualified: database && name ? describe({ database, name }) : undefined,
  };
};

/** @type {() => v1.CollectionSummary[]} */
export const lookedUp = () => {
  const { named, qualified } = lookups();
  return [
    ...(named.data?.collections ?? []),
    ...(qualified?.data ? [summaryOf(qualified.data)] : []),
  ];
};

/** One call for all that are not listed. @type {(ids: string[]) => Map<string, string>} */
export const collectionNames = (ids) => {
  const listed = collectionPage().data?.collections;
  const names = new Map(listed?.map((it) => [it.collection_id, it.name]));
  const collection_ids = listed ? ids.filter((id) => !names.has(id)) : [];
  if (collection_ids.length === 0) return names;
  const more = ask("ListCollections", { read, collection_ids, page_size: 1000 });
  for (const it of more.data?.collections ?? []) names.set(it.collection_id, it.name);
  return names;
};

/** @type {(described: v1.DescribeCollectionResponse) => v1.CollectionSummary} */
const summaryOf = ({ spec, load }) => ({
  collection_id: spec?.collection_id ?? "0",
  name: spec?.name ?? "",
  database: spec?.database ?? "",
  channels: spec?.channels.length ?? 0,
  partitions: spec?.partitions.length ?? 0,
  status: load?.status ?? "LOAD_STATUS_NOT_LOADED",
  percent: load?.percent ?? 0,
  replica_number: load?.replica_number ?? 0,
  readable: load?.readable ?? false,
  on_demand: load?.on_demand ?? false,
});

/** @type {(id: string) => string} */
export const nodeName = (id) => {
  const { nodes = [], ended = [] } = nodePage().data ?? {};
  return [...nodes, ...ended].find((it) => it.node_id === id)?.name ?? `node ${id}`;
};

/** @type {(id: string) => Child} */
export const nodeLink = (id) => (id === "0" ? "no node" : link(select({ node: id }), nodeName(id)));

/** Its ID, until the name is known. @type {(id: string) => string} */
export const collectionName = (id) => collectionNames([id]).get(id) ?? id;

/** Neighbours in the list get colours far apart. @type {(id: string) => number} */
export const hue = (id) => {
  const index = collectionPage().data?.collections.findIndex((it) => it.collection_id === id) ?? -1;
  return 255 + 150 * (index < 0 ? Number(BigInt(id) % BigInt(COLOURS)) : index % COLOURS);
};

/** @type {(id: string, name?: string) => Child} */
export const collectionLink = (id, name = collectionName(id)) =>
  link(select({ collection: id }), h("span.swatch", { "--hue": hue(id) }), name);

/** @type {(item: v1.ItemState) => string} */
export const itemName = (item) => item.channel || `segment ${item.segment_id}`;

/** @type {(item: v1.ItemState) => string} */
export const itemAddress = (item) =>
  select({
    collection: item.collection_id,
    replica: item.replica_id,
    shard: item.channel,
    segment: item.channel ? "" : item.segment_id,
  });

/** @type {(channel: v1.Channel) => Child} */
export const channelLink = ({ spec }) =>
  spec && link(select({ channel: spec.name }), mono(spec.name));

/** @type {(node: v1.Node) => number} */
export const usedBytes = (node) => Number(node.used_bytes) + Number(node.overhead_bytes);

/** @type {(node: v1.Node) => number} */
export const fullness = (node) => share(usedBytes(node), node.memory_bytes);

/** @param {v1.Node} node */
export const distribution = ({ node_id }) => ask("GetDistribution", { read, node: { node_id } });
