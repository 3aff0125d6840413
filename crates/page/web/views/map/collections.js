// The list of collections: one page of it, or what a lookup has found.

import { h } from "../../core/dom.js";
import { count, variant } from "../../core/format.js";
import { param } from "../../core/route.js";
import { badge, card, mono, note, when } from "../../parts/blocks.js";
import { collectionSearch, endOfSearch } from "../../parts/search.js";
import { pager, table } from "../../parts/table.js";
import { collectionLink, collectionPage, lookedUp, lookups } from "./cluster.js";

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
      collectionLink(it.collection_id, it.name),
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
  const { named, qualified } = lookups();
  const isOpen = qualified && !qualified.data && qualified.error?.reason !== "COLLECTION_NOT_FOUND";
  return when(named, (page) => [
    isOpen
      ? when(qualified, () => undefined)
      : rows(lookedUp()) || note("No collection has exactly this name, alias or ID."),
    page.next_page_token && note("More databases have one of this name. Type `DATABASE/NAME`."),
  ]);
};

/** @type {(status?: v1.GetStatusResponse) => Child} */
export const collections = (status) =>
  card(
    "Collections",
    status && count(status.collections),
    collectionSearch(),
    param("find") ? found() : listed(),
    endOfSearch(),
  );
