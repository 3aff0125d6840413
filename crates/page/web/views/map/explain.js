// Why a collection, shard, segment or channel is where it is, as `quorate explain` says it.

import { h } from "../../core/dom.js";
import { bytes, plural, time } from "../../core/format.js";
import { atRevision, digits, param } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import {
  badge,
  detail,
  entry,
  link,
  mono,
  note,
  part,
  prose,
  rest,
  when,
} from "../../parts/blocks.js";
import { pager, table } from "../../parts/table.js";
import { unblocked } from "./activity.js";
import { collectionLink, collectionName, nodeLink, select } from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

const CANDIDATES_MAX = 12;

/** @type {(what: string, remedy: string) => Child} */
export const waits = (what, remedy) =>
  what &&
  h(
    "div.banner.plain",
    {},
    h("p", {}, h("strong", {}, "Held back:  "), prose(what)),
    h("p", {}, unblocked(remedy)),
  );

/** Sentences call nodes by number. @type {(text: string) => Child} */
const whoIs = (text) =>
  [...new Set(text.match(/(?<=\sn)\d+\b/g))].map((id) =>
    h("p.muted", {}, `n${id} is `, nodeLink(id)),
  );

/** @type {(steps: v1.ExplainStep[]) => Child} */
const story = (steps) =>
  steps.length > 0 &&
  part(
    "How it came about",
    steps.map((it) =>
      entry(
        it.revision,
        [link(atRevision(it.revision), time(it.at_ms)), " ", prose(it.event)],
        h(
          "details",
          {},
          h("summary", {}, `Revision ${it.revision}`, it.actor && ` by ${it.actor}`),
          it.caused_by,
        ),
      ),
    ),
  );

/** @type {(all: (v1.ItemCandidate | v1.ExplainCandidate)[]) => Child} */
const candidates = (all) =>
  all.length > 0 &&
  part(
    "Where it could go",
    table(all.slice(0, CANDIDATES_MAX), (it) => it.node_id, {
      Node: (it) => nodeLink(it.node_id),
      Eligible: (it) => prose(it.refused_because || "yes"),
      ">Holds": (it) => ("count" in it ? plural(it.count, "channel") : bytes(it.used_bytes)),
    }),
    rest(all.length, CANDIDATES_MAX),
  );

/** @type {(what: v1.Calls["Explain"]["request"]) => Child} */
export const explanation = (what) =>
  when(ask("Explain", { read, ...what }), (it) => [
    part(
      "Explanation",
      h("p", {}, prose(it.summary)),
      whoIs(`${it.summary} ${it.waits}`),
      waits(it.waits, it.unblocked_by),
      it.lines.map((line) => h("p.muted", {}, prose(line))),
    ),
    story(it.because),
    candidates(it.candidates),
  ]);

/** @type {(name: string) => Child} */
export const channelDetail = (name) =>
  detail(
    "Data channel",
    name,
    select({}),
    when(ask("ExplainChannel", { read, name }), (it) => [
      part("Explanation", h("p", {}, prose(it.summary)), waits(it.waiting_for, it.unblocked_by)),
      story(it.history),
      candidates(it.candidates),
    ]),
  );

/** @type {(collection_id: string) => Child} */
export const itemDetail = (collection_id) => {
  const [channel, segment_id] = [param("shard"), digits("segment") || "0"];
  const [collection, chosen] = [{ collection_id }, digits("replica")];
  /** @param {string} replica_id */
  const copy = (replica_id) =>
    explanation({ item: { collection, replica_id, channel, segment_id } });
  const copies = when(ask("ListReplicas", { read, collection }), ({ replicas }) => {
    if (replicas.length < 2) return copy(chosen || "0");
    return replicas
      .map((it) => it.replica_id)
      .sort((a, b) => Number(b === chosen) - Number(a === chosen))
      .map((id) => [part(`The copy in replica ${id}`), copy(id)]);
  });
  return detail(
    channel ? "Shard" : "Segment",
    channel || segment_id,
    select({}),
    part("Collection", collectionLink(collection_id)),
    copies,
  );
};

/** @type {(replica: v1.Replica) => Child} */
const shards = ({ collection_id: collection, replica_id: replica, phase, shards }) =>
  part(
    `Replica ${replica}, ${phase}`,
    shards.map((it) =>
      entry(
        it.channel,
        link(select({ collection, replica, shard: it.channel }), mono(it.channel)),
        [
          "Led by ",
          nodeLink(it.leader),
          ` · ${it.served} of ${it.wanted} served `,
          !it.serviceable && badge("error", "not readable"),
        ],
      ),
    ),
  );

/** @type {(collection_id: string) => Child} */
export const collectionDetail = (collection_id) => {
  const collection = { collection_id };
  return detail(
    `Collection ${collection_id}`,
    collectionName(collection_id),
    select({}),
    explanation({ collection }),
    when(ask("ListReplicas", { read, collection }), (data) => data.replicas.map(shards)),
    part(
      "Segments",
      when(
        ask("ListSegments", { read, collection, page_size: 20, page_token: param("page") }),
        (data) => [
          table(data.segments, (it) => it.spec?.segment_id ?? "", {
            Segment: ({ spec }) =>
              spec &&
              link(
                select({ collection: collection_id, segment: spec.segment_id }),
                mono(spec.segment_id),
              ),
            Nodes: (it) => it.copies.map((copy) => h("p", {}, nodeLink(copy.node_id))),
            ">Size": (it) => (it.growing ? "growing" : bytes(it.spec?.bytes ?? 0)),
          }) || note("It has none."),
          pager("page", data.next_page_token),
        ],
      ),
    ),
  );
};
