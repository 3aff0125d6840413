// One node: what it is, and all that it holds.

import { h } from "../../core/dom.js";
import { time, variant } from "../../core/format.js";
import { digits, param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { detail, facts, mono, note, part, when } from "../../parts/blocks.js";
import { cells } from "../../parts/cells.js";
import { pager, table } from "../../parts/table.js";
import {
  channelLink,
  collectionLink,
  collectionNames,
  hue,
  itemAddress,
  itemName,
  nodeName,
  select,
} from "./cluster.js";
import { explanation, waits } from "./explain.js";
import { holdings, itemClass, memory, nodeState } from "./nodes.js";
import { whatIf } from "./whatif.js";

/** @import {Child} from "../../core/dom.js" */

const PAGE = 300;

/** @type {(id: string, name: string, held: v1.ItemState[]) => Child} */
const ofCollection = (id, name, held) =>
  h(
    "div.held",
    { key: id, "--hue": hue(id) },
    collectionLink(id, name),
    cells(
      name,
      held.map((it) => ({
        key: itemName(it),
        href: itemAddress(it),
        class: itemClass(it),
        title: `${itemName(it)}, ${it.state}`,
      })),
    ),
  );

/** @type {(node: v1.Node) => Child} */
const items = ({ node_id }) => {
  const offset = Number(digits("page"));
  const answer = ask("ListNodeItems", { read, node: { node_id }, offset, limit: PAGE + 1 });
  const groups = Map.groupBy(answer.data?.items.slice(0, PAGE) ?? [], (it) => it.collection_id);
  const names = collectionNames([...groups.keys()]);
  return when(answer, ({ items: all }) => [
    all.length === 0 && note(offset ? "It holds no more." : "It holds none."),
    [...groups].map(([id, held]) => ofCollection(id, names.get(id) ?? id, held)),
    pager("page", all.length > PAGE ? String(offset + PAGE) : ""),
  ]);
};

/** @type {(node: v1.Node) => Child} */
const channels = ({ node_id }) =>
  when(ask("ListChannels", { read, node_id, page_size: 50, page_token: param("page") }), (data) => [
    table(data.channels, (it) => it.spec?.name ?? "", {
      Channel: channelLink,
      ">Phase": (it) => variant(it.phase),
    }) || note("It owns none."),
    pager("page", data.next_page_token),
  ]);

/** @type {(described: v1.DescribeNodeResponse) => Child} */
const description = ({ node, drain }) => {
  if (!node) return undefined;
  const isQuery = node.role === "ROLE_QUERY";
  return [
    h(
      "div.part",
      {},
      facts({
        State: nodeState(node),
        Holds: holdings(node),
        Memory: isQuery && memory(node),
        Address: mono(node.address),
        Version: node.version,
        Joined: time(node.registered_ms),
        Labels: Object.entries(node.labels)
          .map((pair) => pair.join("="))
          .sort()
          .join(", "),
      }),
      drain && waits(drain.waiting_for, drain.unblocked_by),
    ),
    part("What if this node went?", whatIf(node)),
    isQuery
      ? [part("Shards and segments", items(node)), explanation({ node: { node_id: node.node_id } })]
      : part("Channels", channels(node)),
  ];
};

/** @type {(node_id: string) => Child} */
export const nodeDetail = (node_id) =>
  detail(
    `Node ${node_id}`,
    nodeName(node_id),
    select({}),
    when(ask("DescribeNode", { read, node: { node_id } }), description),
  );
