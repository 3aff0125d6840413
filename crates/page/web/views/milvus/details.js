// What is selected of a Milvus: a process, a collection or a data channel.

import { h } from "../../core/dom.js";
import { count, plural, time } from "../../core/format.js";
import { atRevision, here, param, to } from "../../core/route.js";
import { ask, read } from "../../core/store.js";
import { detail, entry, facts, link, mono, note, part, prose, when } from "../../parts/blocks.js";
import { table } from "../../parts/table.js";
import { ago, byProcess, loadState, lookUp, sessions, status } from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

const NOTHING = { process: "", collection: "", channel: "" };

/** @type {(what: Partial<typeof NOTHING>) => string} */
export const select = (what) => here({ ...NOTHING, ...what });

/** @type {(channel: v1.MilvusChannel) => string} */
export const owner = (it) =>
  it.owner === undefined ? "none" : `node ${it.owner}${it.owner_alive ? "" : " (down)"}`;

/** @type {(root: string, name: string) => Child} */
const channelDetail = (root, name) =>
  detail(
    "Data channel",
    name,
    here({ channel: "" }),
    when(ask("ListMilvusChannels", { read, root, name }), (data) =>
      data.channels.map((it) => [
        part(
          "Condition",
          h("p", {}, prose(it.summary)),
          facts({
            Collection: it.collection,
            Owner: owner(it),
            Address: it.owner_address,
            State: it.state,
            Checkpoint: ago(it.checkpoint_age_ms),
          }),
        ),
        part(
          "History",
          table(it.history.toReversed(), (step) => step.revision, {
            Time: (step) => link(atRevision(step.revision), time(step.at_ms)),
            Node: (step) => step.node ?? "–",
            State: (step) => step.state,
          }) || note("No change is on record."),
        ),
      ]),
    ),
  );

/** @type {(session: v1.MilvusProcess) => Child} */
const role = (it) =>
  part(
    it.role,
    facts({
      State: [status(it.state), it.standby && " as a standby", it.embedded && " embedded"],
      Why: it.why && prose(it.why),
      Address: mono(it.address),
      Renewed: it.renewed_ago_ms && ago(it.renewed_ago_ms),
      Ended: it.ended_at_ms && time(it.ended_at_ms),
    }),
  );

/** @type {(root: string, id: string) => Child} */
const processDetail = (root, id) =>
  byProcess(sessions(root).data?.processes.filter((it) => it.process === id) ?? []).map((it) =>
    detail(
      "Process",
      it.name,
      select({}),
      h(
        "div.part",
        {},
        facts({
          Host: it.host,
          Version: it.version,
          Started: it.started_at_ms && time(it.started_at_ms),
        }),
      ),
      it.roles.map(role),
    ),
  );

/** @type {(root: string, id: string) => Child} */
const collectionDetail = (root, id) => {
  const answer = lookUp(root, id);
  const found = answer.data?.collections.find((it) => it.collection_id === id);
  if (!found?.contents)
    return detail(
      "Collection",
      id,
      select({}),
      when(answer, () => note("This Milvus has no collection with this ID.")),
    );
  const { rows, segments, shards, replicas } = found.contents;
  /** @type {(folder: string, label: string) => Child} */
  const keys = (folder, label) => link(to("keys", { prefix: `${root}/${folder}/${id}/` }), label);
  return detail(
    "Collection",
    found.name,
    select({}),
    h(
      "div.part",
      {},
      facts({
        State: loadState(found),
        Rows: `${count(rows)} in ${plural(segments, "segment")}`,
        ID: mono(id),
        Created: found.created_at_ms && time(found.created_at_ms),
        Keys: h(
          "span.row",
          {},
          keys("datacoord-meta/s", "Segments"),
          keys("root-coord/fields", "Fields"),
          keys("field-index", "Indexes"),
        ),
      }),
    ),
    shards.length > 0 &&
      part(
        "Channels",
        shards.map((it) =>
          entry(
            it.channel,
            link(select({ channel: it.channel }), mono(it.channel)),
            `${plural(it.rows, "row")} in ${plural(it.segments, "segment")}`,
          ),
        ),
      ),
    replicas.length > 0 &&
      part(
        "Replicas",
        replicas.map(({ replica_id: id, nodes }) =>
          entry(id, mono(id), nodes.length > 0 && `Query nodes: ${nodes.join(", ")}`),
        ),
      ),
  );
};

/** @type {(root: string) => Child} */
export const selection = (root) => {
  if (param("process")) return processDetail(root, param("process"));
  if (param("collection")) return collectionDetail(root, param("collection"));
  return param("channel") && channelDetail(root, param("channel"));
};
