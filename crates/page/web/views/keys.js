// The keys as folders, what fills the store, and the history of one key.

import { hexDump, keyBytes, keyText, valueText } from "../core/binary.js";
import { entered, h } from "../core/dom.js";
import { bytes, capital, count, percent, plural, share, time } from "../core/format.js";
import { digits, here, param, to } from "../core/route.js";
import { ask, read } from "../core/store.js";
import {
  badge,
  card,
  detail,
  facts,
  fold,
  headline,
  icon,
  link,
  meter,
  mono,
  note,
  part,
  rest,
  split,
  when,
} from "../parts/blocks.js";
import { pager, table } from "../parts/table.js";

/** @import {Child} from "../core/dom.js" */

const RANKS = 7;
const NAME_MAX = 120;
const FOLDER = "M3 6h6l2 2h10v11H3Z";
const FILE = "M6 3h8l4 4v14H6Z";

/** @type {(prefix: string) => string} */
const folder = (prefix) => to("keys", { prefix, all: prefix ? "" : "1", sort: param("sort") });

/** From its newest version on. @type {(key: string) => string} */
const opened = (key) => here({ key, version: "", offset: "" });

/** @type {(event: Event) => void} */
const search = (event) => {
  event.preventDefault();
  location.assign(folder(entered(event)));
  if (event.target instanceof HTMLFormElement) event.target.reset();
};

/** @type {(prefix: string) => Child} */
const toolbar = (prefix) => {
  const steps = prefix.match(/[^/]*\/|[^/]+/g) ?? [];
  return h(
    "div.toolbar.row",
    {},
    h(
      "nav.crumbs.grow",
      { "aria-label": "Folders" },
      link(folder(""), "All keys"),
      steps.map((step, index) => link(folder(steps.slice(0, index + 1).join("")), mono(step))),
    ),
    h(
      "form",
      { onsubmit: search },
      h("input", {
        type: "search",
        placeholder: "Go to a prefix or key",
        "aria-label": "Prefix",
        autocapitalize: "off",
      }),
    ),
  );
};

/** Spaces that a browser would swallow. @type {(name: string) => string} */
const visible = (name) => name.replace(/^ | $| (?= )/g, "\\x20");

/** Long keys often differ only at the end. @type {(name: string) => string} */
const shortened = (name) => {
  const all = [...name];
  return all.length > NAME_MAX
    ? all.toSpliced(NAME_MAX / 2, all.length - NAME_MAX, "…").join("")
    : name;
};

/** @type {(row: v1.KeyRow, prefix: string) => Child} */
const rowLink = (row, prefix) => {
  const path = keyText(row.path);
  return h(
    "a.path",
    {
      href: row.folder ? folder(path) : opened(path),
      "aria-current": !row.folder && path === param("key"),
    },
    icon(row.folder ? FOLDER : FILE),
    mono(shortened(visible(path.slice(prefix.lastIndexOf("/") + 1) || path))),
  );
};

/** The list has only keys that exist. @type {(key: string) => Child} */
const deletedKey = (key) =>
  ask("DescribeKey", { read, key: keyBytes(key) }).data?.versions[0]?.deleted &&
  h(
    "p.note",
    {},
    link(opened(key), mono(shortened(visible(key)))),
    " was deleted, and its history is kept.",
  );

/** It opens in the folder of the only Milvus. @type {(roots: string[]) => Child} */
const browser = ([root, another]) => {
  const home = root && !another && !param("all") ? `${keyText(root)}/` : "";
  const [prefix, by_size] = [keyText(keyBytes(param("prefix"))) || home, param("sort") !== "name"];
  const answer = ask("ListKeys", {
    read,
    prefix: keyBytes(prefix),
    by_size,
    after: keyBytes(param("after")),
    page_size: 100,
  });
  return card(
    "Keys",
    h(
      "span.row",
      {},
      h(
        "a.button",
        { href: here({ sort: "", after: "" }), "aria-current": by_size },
        "Largest first",
      ),
      h("a.button", { href: here({ sort: "name" }), "aria-current": !by_size }, "By name"),
    ),
    toolbar(prefix),
    when(answer, (data) => [
      prefix && (data.keys === "0" || !prefix.endsWith("/")) && deletedKey(prefix),
      table(data.rows, (it) => it.path, {
        Name: (it) => rowLink(it, prefix),
        ">Keys": (it) => count(it.keys),
        ">Size": (it) => h("span.sized", {}, meter(share(it.bytes, data.bytes)), bytes(it.bytes)),
      }),
      note(
        data.keys === "0"
          ? "There are no keys here now."
          : `${plural(data.keys, "key")}, ${bytes(data.bytes)} in all, as the quota counts them.`,
      ),
      by_size
        ? data.more !== "0" &&
          note(`${plural(data.more, "smaller row")} left out. Sort by name to page through all.`)
        : pager("after", data.more === "0" ? "" : keyText(data.rows.at(-1)?.path ?? "")),
    ]),
  );
};

/**
 * The newest and the oldest version show all; those between, only what has changed.
 * @type {(now: v1.DecodedValue, was: v1.DecodedValue | undefined, isNewest: boolean) => Child}
 */
const fields = (now, was, isNewest) => {
  const cleared = (was?.fields ?? []).map(({ name }) => ({ name, value: "none" }));
  const all = [
    ...now.fields,
    ...cleared.filter((it) => now.fields.every(({ name }) => name !== it.name)),
  ];
  const rows = all.flatMap(({ name, value }) => {
    const isNew = was && !was.fields.some((it) => it.name === name && it.value === value);
    if (was && !isNew && !isNewest) return [];
    const label = capital(name.replaceAll("_", " ").replace(/\bid(?=s?$)/, "ID"));
    const [, ms] = /^(\d{13}) ms$/.exec(value) ?? [];
    const shown = ms ? time(ms) : value;
    return [[label, isNew ? h("mark.info", {}, shown) : shown]];
  });
  return rows.length > 0 && facts(Object.fromEntries(rows));
};

/** @type {(version: v1.KeyVersion, index: number, all: v1.KeyVersion[]) => Child} */
const keyVersion = (it, index, all) => {
  const { mod_revision, deleted, value, value_bytes, version, lease, at_ms, decoded } = it;
  const title = `Key revision ${mod_revision}${at_ms ? ` · ${time(at_ms)} UTC` : ""}`;
  if (deleted) return part(title, h("p", {}, badge("error", "deleted")));
  const [text, shown] = [valueText(value), atob(value).length];
  const offset = index === 0 ? Number(digits("offset")) : 0;
  const hasMore = !it.masked && offset + shown < Number(value_bytes);
  const about = [
    `Version ${version}`,
    bytes(value_bytes),
    decoded?.kind ?? (text === undefined && "binary"),
    lease !== "0" && `lease ${BigInt(lease).toString(16)}`,
    offset > 0 && `${bytes(shown)} shown, from byte ${count(offset)}`,
    offset === 0 && hasMore && `first ${bytes(shown)} shown`,
  ];
  const raw = it.masked
    ? note("It may hold credentials, so only `quorate keys show --raw` shows the stored value.")
    : value && h("pre", { tabindex: 0 }, text ?? hexDump(value, offset));
  const further = here({ version: mod_revision, offset: index === 0 ? `${offset + shown}` : "" });
  return part(
    title,
    h("p.muted", {}, about.filter(Boolean).join(" · ")),
    decoded
      ? [fields(decoded, all[index + 1]?.decoded, index === 0), fold("Stored value", [raw])]
      : raw,
    hasMore && h("p", {}, link(further, "More of this value")),
  );
};

/** @param {string} key */
const versionsOf = (key) =>
  ask("DescribeKey", {
    read,
    key: keyBytes(key),
    max_mod_revision: digits("version") || "0",
    value_offset: digits("offset") || "0",
  });

/** @type {(versions: v1.KeyVersion[]) => Child} */
const olderLink = (versions) => {
  const version = String(BigInt(versions.at(-1)?.mod_revision ?? 0) - 1n);
  return h("p", {}, link(here({ version, offset: "" }), "Older versions"));
};

/** @type {(key: string) => Child} */
const keyDetail = (key) =>
  detail(
    "Key",
    visible(key),
    opened(""),
    digits("version") && h("p", {}, link(opened(key), "Back to the newest version")),
    when(versionsOf(key), ({ versions, more, kept_from }) => [
      versions.length
        ? versions.map(keyVersion)
        : note("There is no such key, and no change of it is kept."),
      more && olderLink(versions),
      BigInt(kept_from) > 1n && note(`Changes before key revision ${kept_from} are compacted.`),
    ]),
  );

/** @type {(title: string, shares: v1.MilvusShares | undefined, total: string) => Child} */
const ranking = (title, shares, total) =>
  shares?.largest[0] &&
  part(
    title,
    shares.largest
      .slice(0, RANKS)
      .map((it) =>
        h(
          "div.ranked",
          {},
          h("span", {}, it.name || it.collection_id),
          h("span.muted", {}, bytes(it.bytes)),
          meter(share(it.bytes, total)),
        ),
      ),
    rest(shares.count, RANKS),
  );

const filling = () =>
  card(
    "What fills the store",
    "",
    when(ask("GetMilvusSpace", { read, largest: RANKS }), (it) => [
      ranking("By kind", it.kinds, it.bytes),
      ranking("By collection", it.collections, it.bytes),
      ranking("Left by dropped collections", it.dropped, it.bytes),
      it.remarks.map(note),
    ]),
  );

/** @type {(space: v1.DescribeKeySpaceResponse) => Child} */
const summary = (it) => {
  const more = [
    `${percent(share(it.bytes, it.quota_bytes))} of the ${bytes(it.quota_bytes)} quota`,
    plural(it.leases, "lease"),
    `key revision ${it.revision}`,
    it.frozen && "writes are frozen",
    !it.serves_etcd && "this member has no etcd port",
  ];
  const title =
    it.keys === "0" ? "The store has no keys" : `${bytes(it.bytes)} in ${plural(it.keys, "key")}`;
  return headline(it.frozen ? "warning" : "info", title, more.filter(Boolean).join(" · "));
};

export const keys = () => {
  const space = ask("DescribeKeySpace", { read });
  const side = param("key") ? keyDetail(param("key")) : space.data?.milvus_roots[0] && filling();
  return when(space, (it) => [summary(it), split(browser(it.milvus_roots), side)]);
};
