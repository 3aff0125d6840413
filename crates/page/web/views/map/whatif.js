// What would happen if a node went: `balance plan --lose`, or `node drain --forecast`.

import { h } from "../../core/dom.js";
import { bytes, duration, plural, share } from "../../core/format.js";
import { here, param } from "../../core/route.js";
import { ask, askOnce, read } from "../../core/store.js";
import { entry, mono, note, prose, rest, when } from "../../parts/blocks.js";
import { unblocked } from "./activity.js";

/** @import {Child} from "../../core/dom.js" */

const ROWS = 10;

/** @type {(node: v1.PlannedNode) => Child} */
const growth = ({ name, before_bytes, after_bytes, usable_bytes }) =>
  h(
    "div.ranked",
    { key: name },
    h("span", {}, name),
    h("span.muted", {}, `${bytes(before_bytes)} → ${bytes(after_bytes)}`),
    h("span.meter", {
      "--share": share(before_bytes, usable_bytes),
      "--then": share(after_bytes, usable_bytes),
    }),
  );

/** @type {(plan: v1.PlanBalanceResponse) => Child} */
const afterLoss = (plan) => {
  const changed = plan.nodes
    .filter((it) => it.before_bytes !== it.after_bytes)
    .sort((a, b) => Number(b.after_bytes) - Number(a.after_bytes));
  return [
    h(
      "p",
      {},
      h("strong", {}, `${plural(plan.moves_total, "item")} would move`),
      `: ${bytes(plan.bytes)}, about ${duration(Math.max(100, Number(plan.load_ms)))} of loading.`,
    ),
    plan.left.slice(0, ROWS).map((text) => h("p.banner.warning", {}, "Left undone: ", prose(text))),
    rest(plan.left.length, ROWS),
    !plan.rests && h("p.banner.warning", {}, "It would not settle within six hours."),
    changed.slice(0, ROWS).map(growth),
    rest(changed.length, ROWS),
  ];
};

/** @type {(forecast: v1.ForecastDrainResponse) => Child} */
const afterDrain = ({ moves, stays, rounds }) => [
  h(
    "p",
    {},
    h("strong", {}, `${plural(moves.length, "channel")} would move`),
    ` in a drain of ${plural(rounds, "round")}; ${stays.length || "none"} would stay.`,
  ),
  stays
    .slice(0, ROWS)
    .map((it) =>
      entry(
        it.channel,
        mono(it.channel),
        ["Stays: ", prose(it.waiting_for)],
        unblocked(it.unblocked_by),
      ),
    ),
  rest(stays.length, ROWS),
  moves.slice(0, ROWS).map((it) => entry(it.channel, mono(it.channel), `→ ${it.node_name}`)),
  rest(moves.length, ROWS),
];

/** Only on request, since it runs the planner. @type {(node: v1.Node) => Child} */
export const whatIf = ({ node_id, role }) => {
  const isQuery = role === "ROLE_QUERY";
  const callerRole = askOnce("GetCaller").data?.role;
  if (isQuery && (callerRole === "USER_ROLE_READ" || callerRole === "USER_ROLE_WORKER"))
    return note("This forecast needs the role `operate`.");
  const isOpen = param("whatif") !== "";
  const forecast = () =>
    isQuery
      ? when(ask("PlanBalance", { read, lose: [{ node_id }] }), afterLoss)
      : when(ask("ForecastDrain", { read, node: { node_id } }), afterDrain);
  return [
    isOpen && forecast(),
    h(
      "p.row",
      {},
      h(
        "a.button",
        { href: here({ whatif: isOpen ? "" : "1" }) },
        isOpen ? "Hide forecast" : "Show forecast",
      ),
      h("span.muted", {}, "This is only a simulation."),
    ),
  ];
};
