// Which node holds what; beside it, what is selected, or else what moves and waits.

import { count, plural, variant } from "../../core/format.js";
import { digits, param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { badge, card, headline, mono, note, split, when } from "../../parts/blocks.js";
import { pager, table } from "../../parts/table.js";
import { chosen, described, isOnlyEtcd } from "../milvus/cluster.js";
import { milvusMap } from "../milvus/map.js";
import { moving, tasks, waiting } from "./activity.js";
import { collectionLink, collectionPage, nodePage } from "./cluster.js";
import { channelDetail, collectionDetail, itemDetail } from "./explain.js";
import { nodeDetail } from "./node.js";
import { nodeMap } from "./nodes.js";

/** @import {Child} from "../../core/dom.js" */

/** @type {(status: v1.GetStatusResponse) => Child} */
const summary = (it) => {
  if (it.nodes_up + it.nodes_stopping + it.nodes_down === 0)
    return headline(
      "plain",
      "There are no nodes",
      "Workers appear here, and the processes of a Milvus that keeps its keys in this group.",
    );
  const unsettled = Number(tasks().data?.total ?? 0) + it.channels - it.channels_watched;
  const title = [
    `${plural(it.nodes_up, "node")} up`,
    it.nodes_stopping && `${count(it.nodes_stopping)} stopping`,
    it.nodes_down && `${count(it.nodes_down)} down`,
    unsettled && `${plural(unsettled, "item")} moving or waiting`,
  ].filter(Boolean);
  const more = [
    `${count(it.collections_loaded)} of ${plural(it.collections, "collection")} loaded`,
    plural(it.segments, "segment"),
    it.channels && plural(it.channels, "data channel"),
  ];
  return headline(
    title.length > 1 ? "warning" : "info",
    title.join(", "),
    more.filter(Boolean).join(" · "),
  );
};

/** @type {(collection: v1.CollectionSummary) => Child} */
const loadState = ({ status, percent, readable }) => {
  if (status === "LOAD_STATUS_LOADING") return badge("info", `loading, ${percent}%`);
  if (status !== "LOAD_STATUS_LOADED") return badge("plain", variant(status));
  return readable ? badge("good", "loaded") : badge("error", "not readable");
};

/** @type {(page: v1.ListCollectionsResponse) => Child} */
const collections = (page) => [
  table(page.collections, (it) => it.collection_id, {
    Collection: (it) => [collectionLink(it.collection_id), it.database && ` in ${it.database}`],
    State: loadState,
    ID: (it) => mono(it.collection_id),
    ">Shards": (it) => count(it.channels),
    ">Replicas": (it) => count(it.replica_number),
  }) || note("The catalogue is empty."),
  pager("collections", page.next_page_token),
];

const selection = () => {
  const collection = digits("collection");
  if (digits("node")) return nodeDetail(digits("node"));
  if (param("channel")) return channelDetail(param("channel"));
  if (!collection) return undefined;
  return param("shard") || digits("segment")
    ? itemDetail(collection)
    : collectionDetail(collection);
};

export const map = () => {
  const cluster = chosen();
  if (isOnlyEtcd()) return when(described(), () => cluster && milvusMap(cluster));
  const status = ask("GetStatus", { read });
  return [
    when(status, summary),
    split(
      [
        when(nodePage(), nodeMap),
        card(
          "Collections",
          status.data && count(status.data.collections),
          when(collectionPage(), collections),
        ),
      ],
      selection() ?? (status.data && [moving(status.data), waiting(status.data)]),
    ),
  ];
};
