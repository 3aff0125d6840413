// The bar at the top: the views, who answers, who asks, light or dark.

import { token } from "../core/api.js";
import { contact, presentStatus } from "../core/contact.js";
import { h } from "../core/dom.js";
import { capital, variant } from "../core/format.js";
import { to, view } from "../core/route.js";
import { askOnce, isPast } from "../core/store.js";
import { badge, icon } from "../parts/blocks.js";
import { VIEWS } from "../views/all.js";
import { switchToken } from "./login.js";
import { isRebuilding } from "./past.js";

const THEME = "quorate-theme";
const MOON = "M20 14.5A8.5 8.5 0 0 1 9.5 4 8.5 8.5 0 1 0 20 14.5Z";

export const applyTheme = () => {
  document.documentElement.style.colorScheme = localStorage.getItem(THEME) ?? "";
};

/** Switching back follows the system again. */
const switchTheme = () => {
  const other = matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark";
  if (localStorage.getItem(THEME) === other) localStorage.removeItem(THEME);
  else localStorage.setItem(THEME, other);
  applyTheme();
};

const tabs = () =>
  h(
    "nav",
    { "aria-label": "Views" },
    VIEWS.map(({ name, title }) =>
      h("a", { href: to(name), "aria-current": name === view() && "page" }, title),
    ),
  );

const state = () => {
  if (contact() !== "live")
    return badge(contact() === "connecting" ? "plain" : "error", capital(contact()));
  if (!isPast()) return badge("good", "Live");
  return h("span.badge.past", {}, isRebuilding() ? "Rebuilding…" : "Past");
};

const session = () => {
  const [header, caller] = [presentStatus().data?.header, askOnce("GetCaller").data];
  return [
    header && h("span.muted.roomy", {}, `Member ${header.member}`),
    h("span", { role: "status" }, state()),
    caller?.name && h("span.roomy", {}, `${caller.name} (${variant(caller.role)})`),
    token() && h("button.button", { onclick: () => switchToken("") }, "Log out"),
  ];
};

/** @param {boolean} isAdmitted */
export const bar = (isAdmitted) =>
  h(
    "div.bar",
    {},
    h(
      "button.button.skip",
      { onclick: () => document.querySelector("main")?.focus() },
      "Skip to content",
    ),
    h("span.brand", {}, h("img", { src: "logo.svg", alt: "", width: 24, height: 24 }), "Quorate"),
    isAdmitted && tabs(),
    h(
      "div.row.session",
      {},
      isAdmitted && session(),
      h(
        "button.button.theme",
        { onclick: switchTheme, "aria-label": "Switch light and dark" },
        icon(MOON),
      ),
    ),
  );
