// A field whose text goes into the address. It stays the same element, and so keeps the focus.

import { entered, h } from "../core/dom.js";
import { here, param } from "../core/route.js";

/** @import {Child} from "../core/dom.js" */

/** @type {(event: Event) => void} */
const find = (event) => {
  event.preventDefault();
  location.assign(here({ find: entered(event).trim() }));
};

export const collectionSearch = () =>
  h(
    "div.toolbar.row",
    {},
    h(
      "form",
      { onsubmit: find },
      h("input", {
        type: "search",
        value: param("find"),
        placeholder: "Name, database/name or ID",
        "aria-label": "Find a collection",
        size: 28,
        autocapitalize: "off",
      }),
    ),
  );

/** @type {() => Child} */
export const endOfSearch = () =>
  param("find") &&
  h("p.note.row", {}, h("a.button", { href: here({ find: "" }) }, "All collections"));
