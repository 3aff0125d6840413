// Which node holds what; beside it, what is selected, or else what moves and waits.

import { count, plural } from "../../core/format.js";
import { digits, param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { headline, split, when } from "../../parts/blocks.js";
import { chosen, described, isOnlyEtcd } from "../milvus/cluster.js";
import { milvusMap } from "../milvus/map.js";
import { moving, tasks, waiting } from "./activity.js";
import { nodePage } from "./cluster.js";
import { collections } from "./collections.js";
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
  const { total = 0, unplaced = 0 } = tasks().data ?? {};
  const unsettled = Number(total) + Number(unplaced) + it.channels - it.channels_watched;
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
      [when(nodePage(), nodeMap), collections(status.data)],
      selection() ?? (status.data && [moving(status.data), waiting(status.data)]),
    ),
  ];
};
