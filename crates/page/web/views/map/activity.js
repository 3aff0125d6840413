// What moves and why; what waits and for what.

import { count, time, variant } from "../../core/format.js";
import { ask, isPast, read } from "../../core/store.js";
import { badge, card, entry, link, mono, note, prose, rest, when } from "../../parts/blocks.js";
import {
  channelLink,
  collectionLink,
  collectionPage,
  itemAddress,
  itemName,
  nodeLink,
} from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

const ROWS = 6;

export const tasks = () => ask("ListTasks", { read, limit: ROWS });

/** @type {(item: v1.ItemState) => Child} */
const task = (it) =>
  entry(
    `${it.replica_id} ${itemName(it)}`,
    [
      badge(it.last_failure || it.state === "lacking" ? "warning" : "info", it.state),
      " ",
      link(itemAddress(it), mono(itemName(it))),
    ],
    [
      nodeLink(it.node_id),
      it.to_node_id !== "0" && [" → ", nodeLink(it.to_node_id)],
      it.cause && ` · cause: ${it.cause}`,
      it.since_ms !== "0" && ` · since ${time(it.since_ms)}`,
    ],
    it.last_failure && `Last failure: ${it.last_failure}`,
  );

/** @type {(phase: v1.ChannelPhase, total: number) => v1.Channel[]} */
const channelsIn = (phase, total) =>
  (total > 0 && ask("ListChannels", { read, phase, page_size: ROWS }).data?.channels) || [];

/** @type {(status: v1.GetStatusResponse) => Child} */
export const moving = ({ channels_to_watch, channels_to_release }) =>
  when(tasks(), (data) => {
    const channels = [
      ...channelsIn("CHANNEL_PHASE_TO_WATCH", channels_to_watch),
      ...channelsIn("CHANNEL_PHASE_TO_RELEASE", channels_to_release),
    ];
    const total = Number(data.total) + channels_to_watch + channels_to_release;
    return card(
      "Moving",
      total > 0 && count(total),
      total === 0 && note("Nothing is moving."),
      data.tasks.map(task),
      channels.map((it) =>
        entry(
          it.spec?.name ?? "",
          [badge("info", variant(it.phase)), " ", channelLink(it)],
          [
            nodeLink(it.owner?.node_id ?? "0"),
            it.placed_cause && ` · placed because: ${it.placed_cause}`,
          ],
          it.last_failure,
        ),
      ),
      rest(total, data.tasks.length + channels.length),
    );
  });

/** @type {(remedy: string) => Child} */
export const unblocked = (remedy) => remedy && ["Unblocked by: ", prose(remedy)];

const waitingLoads = () => {
  const collection_ids = (collectionPage().data?.collections ?? [])
    .filter((it) => it.status !== "LOAD_STATUS_NOT_LOADED" && (it.percent < 100 || !it.readable))
    .slice(0, ROWS)
    .map((it) => it.collection_id);
  const loads = collection_ids[0] && ask("GetLoadProgress", { read, collection_ids }).data?.loads;
  return (loads || [])
    .filter((it) => it.waiting_for)
    .map((it) =>
      entry(
        it.collection_id,
        collectionLink(it.collection_id),
        prose(it.waiting_for),
        unblocked(it.unblocked_by),
      ),
    );
};

/** @type {(channel: v1.Channel) => Child} */
const waitingChannel = (channel) => {
  const name = channel.spec?.name ?? "";
  const why = ask("ExplainChannel", { read, name }).data;
  return entry(
    name,
    channelLink(channel),
    why && prose(why.waiting_for),
    why && unblocked(why.unblocked_by),
  );
};

/** @type {(checker: v1.Checker) => Child} */
const waitingChecker = ({ name, active, owner, reason, until_ms, waiting }) =>
  entry(
    name,
    [!active && [badge("warning", "paused"), " "], `The ${name} checker`],
    !active && [
      owner && `by ${owner}`,
      until_ms !== "0" && ` until ${time(until_ms)}`,
      reason && `: “${reason}”`,
    ],
    ...waiting.map(prose),
  );

/** @type {(status: v1.GetStatusResponse) => Child} */
export const waiting = ({ channels_buffered }) =>
  card(
    "Waiting",
    "",
    when(ask("ListCheckers", { read }), ({ checkers, waiting_unknown }) => {
      const rows = [
        ...waitingLoads(),
        ...checkers.filter((it) => !it.active || it.waiting.length).map(waitingChecker),
        ...channelsIn("CHANNEL_PHASE_BUFFERED", channels_buffered).map(waitingChannel),
      ];
      const why = isPast() ? "they are not recorded" : "the leader cannot be asked";
      return [
        rows,
        rest(channels_buffered, ROWS),
        waiting_unknown
          ? note(`Postponed moves are not shown: ${why}.`)
          : rows.length === 0 && note("Nothing is waiting."),
      ];
    }),
  );
