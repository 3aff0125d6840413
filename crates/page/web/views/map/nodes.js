// The nodes by resource group: a few as tiles with all that they hold, many as a heat map.

import { entered, h } from "../../core/dom.js";
import { byName, bytes, percent, plural, share, time, variant } from "../../core/format.js";
import { atRevision, here, param, to } from "../../core/route.js";
import { badge, card, legend, meter, note, part, prose, rest } from "../../parts/blocks.js";
import { cells } from "../../parts/cells.js";
import { pager } from "../../parts/table.js";
import { distribution, fullness, hue, select, usedBytes } from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

const TILES_MAX = 36;
/** Items are drawn for so many query nodes, each of which costs a call, and so many on each. */
const DRAWN_NODES_MAX = 12;
const DRAWN_ITEMS_MAX = 400;
const GONE_MAX = 6;

/** @type {(node: v1.Node) => boolean} */
const isQuery = (node) => node.role === "ROLE_QUERY";

/** @type {(node: v1.Node) => number} */
const channelCount = (node) => node.watched + node.to_watch + node.to_release;

/** @param {v1.Node} node */
const tone = ({ status, frozen, silent }) => {
  if (status === "NODE_STATUS_DOWN") return "error";
  return status === "NODE_STATUS_UP" && !frozen && !silent ? "good" : "warning";
};

/** @type {(node: v1.Node) => Child} */
export const nodeState = (node) => badge(tone(node), stateOf(node));

/** @type {(node: v1.Node) => string} */
const stateOf = ({ status, frozen, silent }) =>
  [variant(status), frozen && "frozen", silent && "silent"].filter(Boolean).join(", ");

/** @type {(node: v1.Node) => string} */
export const holdings = (node) =>
  isQuery(node)
    ? `${plural(node.query_channels, "shard")}, ${plural(node.segments, "segment")}`
    : plural(channelCount(node), "channel");

/** @type {(node: v1.Node) => string} */
export const memory = (node) =>
  node.memory_bytes === "0"
    ? `${bytes(usedBytes(node))}, limit unknown`
    : `${bytes(usedBytes(node))} of ${bytes(node.memory_bytes)}`;

/** @type {(item: v1.ItemState) => string} */
export const itemClass = (item) =>
  `item ${item.channel && "shard"} ${item.state === "serving" ? "" : "unsettled"}`;

/** @type {(node: v1.Node) => Child} */
const mosaic = (node) => {
  const [chosen, item] = [param("collection"), param("shard") || param("segment")];
  const groups = Map.groupBy(distribution(node).data?.items ?? [], (it) => it.collection_id);
  return h(
    "span.mosaic",
    {},
    [...groups]
      .sort(([a], [b]) => byName(a, b))
      .map(([id, items]) =>
        h(
          "span",
          { key: id, "--hue": hue(id), class: chosen && chosen !== id && "faded" },
          items.map((it) =>
            h("i", {
              class: itemClass(it),
              "aria-current": (it.channel || it.segment_id) === item,
            }),
          ),
        ),
      ),
  );
};

/** @type {(node: v1.Node) => Child} */
const channelMosaic = (node) =>
  channelCount(node) <= DRAWN_ITEMS_MAX &&
  h(
    "span.mosaic",
    {},
    Array.from({ length: channelCount(node) }, (_, index) =>
      h("i.item.channel", { class: index >= node.watched && "unsettled" }),
    ),
  );

/** @type {(node: v1.Node, withItems: boolean) => Child} */
const tile = (node, withItems) =>
  h(
    "a.tile",
    {
      key: node.node_id,
      href: select({ node: node.node_id }),
      "aria-current": node.node_id === param("node"),
    },
    h("strong", {}, node.name),
    h("span.row", {}, nodeState(node), h("span.muted", {}, holdings(node))),
    !isQuery(node) && channelMosaic(node),
    isQuery(node) && [
      withItems && mosaic(node),
      meter(fullness(node)),
      h(
        "span.ends.muted",
        {},
        h("span", {}, memory(node)),
        node.memory_bytes !== "0" && percent(fullness(node)),
      ),
    ],
  );

/** By the first node of an answer. @type {WeakMap<object, {address: string, tree: Child}>} */
const heatMaps = new WeakMap();

/** Built only when answer or address change. @type {(title: string, nodes: v1.Node[]) => Child} */
const heatMap = (title, nodes) => {
  const [first = {}, address] = [nodes[0], location.hash];
  if (heatMaps.get(first)?.address !== address)
    heatMaps.set(first, { address, tree: heatCells(title, nodes) });
  return heatMaps.get(first)?.tree;
};

/** @type {(title: string, nodes: v1.Node[]) => Child} */
const heatCells = (title, nodes) => {
  const [most, chosen] = [Math.max(...nodes.map(channelCount)), param("node")];
  return cells(
    title,
    nodes.map((node) => ({
      key: node.node_id,
      href: select({ node: node.node_id }),
      class: `heat ${tone(node)}`,
      title: [node.name, stateOf(node), holdings(node), isQuery(node) && memory(node)]
        .filter(Boolean)
        .join(" · "),
      "aria-current": node.node_id === chosen,
      "--share": Math.min(1, isQuery(node) ? fullness(node) : share(channelCount(node), most)),
    })),
  );
};

/** @type {(node: v1.EndedNode) => Child} */
const goneTile = (node) => {
  const before = String(BigInt(node.revision) - 1n);
  const held = node.role === "ROLE_QUERY" ? "segments" : "channels";
  return h(
    "div.tile.lost",
    { key: node.node_id },
    h("strong", {}, node.name),
    h("span.row", {}, badge("error", "gone"), h("span.muted", {}, `since ${time(node.ended_ms)}`)),
    h("span.muted", {}, prose(node.reason)),
    h("a.action", { href: atRevision(before) }, "See the moment before"),
    h("a.action", { href: to("timeline", { from: before }) }, `See where its ${held} went`),
  );
};

/** @type {(node: v1.Node | v1.EndedNode) => string} */
const groupOf = (node) => {
  if (node.role !== "ROLE_QUERY") return "Data nodes";
  if ("reason" in node) return "Query nodes";
  const isDefault = ["", "__default_resource_group"].includes(node.resource_group);
  return isDefault ? "Query nodes" : `Query nodes in ${node.resource_group}`;
};

/** @type {(event: Event) => void} */
const filter = (event) => location.replace(here({ filter: entered(event) }));

/** @type {(page: v1.ListNodesResponse) => Child} */
export const nodeMap = ({ nodes, ended, next_page_token }) => {
  const wanted = param("filter").toLowerCase();
  const shown = nodes
    .filter((it) => `${it.name} ${it.address} ${stateOf(it)}`.toLowerCase().includes(wanted))
    .sort((a, b) => byName(b.role, a.role) || byName(a.name, b.name));
  const groups = Map.groupBy(shown, groupOf);
  const gone = Map.groupBy(
    ended.filter((it) => `${it.name} ${it.address} gone down`.toLowerCase().includes(wanted)),
    groupOf,
  );
  const [queries, isCrowded] = [shown.filter(isQuery), shown.length > TILES_MAX];
  const withItems =
    !isCrowded &&
    queries.length > 0 &&
    queries.length <= DRAWN_NODES_MAX &&
    queries.every((it) => it.segments + it.query_channels <= DRAWN_ITEMS_MAX);
  return card(
    "Nodes",
    h("input", {
      type: "search",
      placeholder: "Filter nodes",
      "aria-label": "Filter nodes",
      value: param("filter"),
      oninput: filter,
    }),
    [...new Set([...groups.keys(), ...gone.keys()])].map((title) => {
      const [present = [], lost = []] = [groups.get(title), gone.get(title)];
      return part(
        title,
        isCrowded && heatMap(title, present),
        h(
          "div.tiles",
          {},
          !isCrowded && present.map((it) => tile(it, withItems)),
          lost.slice(0, GONE_MAX).map(goneTile),
        ),
        rest(lost.length, GONE_MAX),
      );
    }),
    groups.size + gone.size === 0 && note(wanted ? "No node matches." : "No node is registered."),
    withItems &&
      legend({
        Shard: "item shard",
        "Segment, coloured by collection": "item",
        "Loading or moving": "item unsettled",
      }),
    isCrowded &&
      legend({
        Empty: "heat good",
        Full: "heat good full",
        "Stopping, frozen or silent": "heat warning",
        Down: "heat error",
      }),
    pager("nodes", next_page_token),
  );
};
