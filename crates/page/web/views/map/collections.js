// The list of collections: one page of it, or what a lookup has found.

import { entered, h } from "../../core/dom.js";
import { count, variant } from "../../core/format.js";
import { here, param } from "../../core/route.js";
import { badge, card, mono, note, when } from "../../parts/blocks.js";
import { pager, table } from "../../parts/table.js";
import { collectionLink, collectionPage, lookups, summaryOf } from "./cluster.js";

/** @import {Child} from "../../core/dom.js" */

/** @type {(collection: v1.CollectionSummary) => Child} */
const loadState = ({ status, percent, readable }) => {
  if (status === "LOAD_STATUS_LOADING") return badge("info", `loading, ${percent}%`);
  if (status !== "LOAD_STATUS_LOADED") return badge("plain", variant(status));
  return readable ? badge("good", "loaded") : badge("error", "not readable");
};

/** @type {(all: v1.CollectionSummary[]) => Child} */
const rows = (all) =>
  table(all, (it) => it.collection_id, {
    Collection: (it) => [
      collectionLink(it.collection_id),
      it.database && h("p.muted", {}, `in ${it.database}`),
    ],
    State: (it) => [loadState(it), it.on_demand && [" ", badge("plain", "on demand")]],
    ID: (it) => mono(it.collection_id),
    ">Shards": (it) => count(it.channels),
    ">Replicas": (it) => count(it.replica_number),
  });

const listed = () =>
  when(collectionPage(), (page) => [
    rows(page.collections) || note("The catalogue is empty."),
    pager("collections", page.next_page_token),
  ]);

const found = () => {
  const answers = lookups();
  const all = answers.flatMap(({ data }) => (data ? [summaryOf(data)] : []));
  const open = answers.find((it) => it.error?.reason !== "COLLECTION_NOT_FOUND");
  const once = [...new Map(all.map((it) => [it.collection_id, it])).values()];
  return [
    (open && when(answers.find((it) => it.data) ?? open, () => rows(once))) ||
      note("No collection has exactly this name, alias or ID."),
    h("p.note.row", {}, h("a.button", { href: here({ find: "" }) }, "All collections")),
  ];
};

/** @type {(event: Event) => void} */
const find = (event) => {
  event.preventDefault();
  location.assign(here({ find: entered(event).trim() }));
};

/** @type {(status?: v1.GetStatusResponse) => Child} */
export const collections = (status) =>
  card(
    "Collections",
    status && count(status.collections),
    h(
      "div.toolbar.row",
      {},
      h(
        "form",
        { onsubmit: find },
        h("input", {
          type: "search",
          key: param("find"),
          value: param("find"),
          placeholder: "Name, database/name or ID",
          "aria-label": "Find a collection",
          size: 28,
          autocapitalize: "off",
        }),
      ),
    ),
    param("find") ? found() : listed(),
  );
