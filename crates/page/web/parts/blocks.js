// The pieces that all views are made of.

import { h } from "../core/dom.js";
import { count, time } from "../core/format.js";
import { isOld } from "../core/store.js";

/** @import {Child} from "../core/dom.js" */
/** @import {Answer} from "../core/store.js" */
/** @typedef {"good" | "warning" | "error" | "info" | "plain"} Tone */

const SIGNS = {
  good: "M6 12.5l4 4 8-9",
  warning: "M12 6v7m0 4.5v.1",
  error: "M12 6v7m0 4.5v.1",

  plain: "M7 12h10",
};

/** @type {(path: string) => Child} */
export const icon = (path) =>
  h("svg.icon", { viewBox: "0 0 24 24", "aria-hidden": true }, h("path", { d: path }));

/** The answer that a view opens with. @type {(tone: Tone, title: string, more: Child) => Child} */
export const headline = (tone, title, more) =>
  h(
    "div.headline",
    {},
    tone !== "info" && h("span.sign", { class: tone }, icon(SIGNS[tone])),
    h("div", {}, h("h1", {}, title), h("p.muted", {}, more)),
  );

/** @type {(title: string, aside: Child, ...content: Child[]) => Child} */
export const card = (title, aside, ...content) =>
  h(
    "section.card",
    { key: title, "aria-label": title },
    h("div.card-head", {}, h("h2", {}, title), h("div.muted", {}, aside)),
    content,
  );

/**
 * What is selected, beside the view.
 * @type {(kind: string, name: string, closed: string, ...content: Child[]) => Child}
 */
export const detail = (kind, name, closed, ...content) =>
  h(
    "section.card.detail",
    { key: `${kind} ${name}`, "aria-label": "Details", tabindex: -1 },
    h(
      "div.detail-head",
      {},
      h("div", {}, h("p.muted", {}, kind), h("h2", {}, name)),
      h("a.button.close", { href: closed, "aria-label": "Close" }, icon("M6 6l12 12M18 6L6 18")),
    ),
    content,
  );

/** @type {(content: Child, side: Child) => Child} */
export const split = (content, side) =>
  h("div.split", {}, h("div.stack", {}, content), side && h("div.stack.side", {}, side));

/** @type {(title: string, ...content: Child[]) => Child} */
export const part = (title, ...content) =>
  h("div.part", { key: title }, h("h3", {}, title), content);

/** @type {(tone: Tone, text: string) => Child} */
export const badge = (tone, text) => h("span.badge", { class: tone }, text);

/** @type {(href: string, ...content: Child[]) => Child} */
export const link = (href, ...content) => h("a", { href }, content);

/** @type {(text: string) => Child} */
export const mono = (text) => h("span.mono", {}, text);

/** @type {(fraction: number) => Child} */
export const meter = (fraction) => h("span.meter", { "--share": Math.min(1, fraction) });

/**
 * An explanation, in which commands stand in backticks. Those within a quoted name mark nothing.
 * @type {(text: string) => Child}
 */
export const prose = (text) =>
  text.split(/("(?:[^"\\]|\\.)*"|`[^`]+`)/).map((piece, index) => {
    const isCommand = index % 2 === 1 && piece.startsWith("`");
    return isCommand ? h("code", {}, piece.slice(1, -1)) : piece;
  });

/** @type {(text: string) => Child} */
export const note = (text) => h("p.note", {}, prose(text));

/** @type {(total: number | string, shown: number) => Child} */
export const rest = (total, shown) =>
  Number(total) > shown && note(`and ${count(Number(total) - shown)} more`);

/** Leaves out those without a value. @type {(pairs: Record<string, Child>) => Child} */
export const facts = (pairs) =>
  h(
    "dl.facts",
    {},
    Object.entries(pairs).map(
      ([key, value]) => value && [h("dt", { key }, key), h("dd", { key }, value)],
    ),
  );

/** @type {(label: string, value: string, more: Child) => Child} */
export const figure = (label, value, more) =>
  h(
    "div.figure",
    { key: label },
    h("p.muted", {}, label),
    h("p.value", {}, value),
    h("p.muted", {}, more),
  );

/** @type {(entries: Record<string, string>) => Child} */
export const legend = (entries) =>
  h(
    "p.note.row.legend",
    {},
    Object.entries(entries).map(([label, kind]) => h("span", {}, h("i", { class: kind }), label)),
  );

/** Closed at first. @type {(title: Child, content: Child[], key?: string) => Child} */
export const fold = (title, content, key = "fold") =>
  content.length > 0 && h("details.fold", { key }, h("summary", {}, title), content);

/** A row of a list. @type {(key: string, head: Child, ...lines: Child[]) => Child} */
export const entry = (key, head, ...lines) =>
  h(
    "div.entry",
    { key },
    h("p", {}, head),
    lines.map((line) => line && h("p.muted", {}, line)),
  );

/**
 * Draws an answer, or says that it is on its way, refused or old.
 * @type {<T>(answer: Answer<T>, draw: (data: T) => Child) => Child}
 */
export const when = (answer, draw) => {
  const { data, error, madeMs } = answer;
  if (data) return [isOld(answer) && h("p.as-of", {}, `As of ${time(madeMs)} UTC`), draw(data)];
  return error
    ? h("p.note.refusal", {}, prose(error.message))
    : h("p.note.loading", {}, "Loading…");
};
