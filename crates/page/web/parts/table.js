// Tables, and links to their further pages. In a narrow card a wide table becomes a list.

import { h } from "../core/dom.js";
import { here, param } from "../core/route.js";

/** @import {Child} from "../core/dom.js" */

/**
 * A heading that begins with `>` aligns its column to the right.
 * @type {<T>(rows: T[], key: (row: T) => string, columns: Record<string, (row: T) => Child>)
 *   => Child}
 */
export const table = (rows, key, columns) => {
  const all = Object.entries(columns).map(([name, cell]) => ({
    label: name.replace(">", ""),
    align: name.startsWith(">") && "right",
    cell,
  }));
  const head = all.map(({ label, align }) => h("th", { scope: "col", class: align }, label));
  const body = rows.map((row) =>
    h(
      "tr",
      { key: key(row) },
      all.map(({ label, align, cell }) =>
        h("td", { class: align, "data-label": label }, cell(row)),
      ),
    ),
  );
  return (
    rows.length > 0 &&
    h(
      "table",
      { class: all.length > 3 && "wide" },
      h("thead", {}, h("tr", {}, head)),
      h("tbody", {}, body),
    )
  );
};

/** These links are below the list, whose next page begins above. @type {(event: Event) => void} */
const toTop = ({ target }) => {
  if (target instanceof HTMLAnchorElement) target.closest(".part, .card")?.scrollIntoView();
};

/** The parameter `name` holds the page token. @type {(name: string, next: string) => Child} */
export const pager = (name, next) =>
  (next || param(name)) &&
  h(
    "p.note.row",
    { onclick: toTop },
    param(name) && h("a.button", { key: "first", href: here({ [name]: "" }) }, "First page"),
    next && h("a.button", { href: here({ [name]: next }) }, "Next page"),
  );
