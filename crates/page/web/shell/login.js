// Asks for a token, unless it would travel in the clear or be of no use.

import { isPrivate, keepToken, token } from "../core/api.js";
import { entered, h } from "../core/dom.js";
import { forgetAll, redraw } from "../core/store.js";
import { prose } from "../parts/blocks.js";

/** @import {Child} from "../core/dom.js" */

/** Nothing that one user was shown is left for the next. @type {(value: string) => void} */
export const switchToken = (value) => {
  keepToken(value);
  forgetAll();
  redraw();
};

/** @type {(event: Event) => void} */
const submit = (event) => {
  event.preventDefault();
  switchToken(entered(event).trim());
};

/** @param {import("../core/api.js").Refusal} demand */
export const login = ({ message, takesToken }) =>
  takesToken && isPrivate()
    ? form(token() && problem("Token refused: ", message))
    : noLogin(message);

/** The member does not know this token, and has no quorum to ask. The page keeps trying. */
export const uncheckedLogin = () =>
  form(
    problem(
      "The token cannot be checked now: ",
      "this member does not know it, and cannot ask its group. It may be mistyped, or new.",
    ),
  );

/** @type {(title: string, text: string) => Child} */
const problem = (title, text) =>
  h("p.banner.error", { role: "alert" }, h("strong", {}, title), text);

/** The member answers, but shows this caller nothing. @param {string} message */
export const notAllowed = (message) =>
  h(
    "div.card.login",
    {},
    h("h1", {}, "Not allowed"),
    h("p", { role: "alert" }, "The member says: ", prose(message)),
    h("p.muted", {}, "The page does not ask again by itself, since each refusal is recorded."),
    token() &&
      h("button.button.primary", { onclick: () => switchToken("") }, "Log in with another token"),
    h("button.button", { onclick: () => switchToken(token()) }, "Try again"),
  );

/** @param {string} message */
const noLogin = (message) =>
  h(
    "div.card.login",
    {},
    h("h1", {}, "No login on this connection"),
    h("p.muted", {}, "The member says: ", prose(message)),
    !isPrivate() &&
      h(
        "p",
        {},
        prose(
          "A token would travel unencrypted. Give the member a certificate and use `https://`, " +
            "or forward its port over SSH and open the page at `localhost`.",
        ),
      ),
  );

/** @param {Child} alert */
const form = (alert) =>
  h(
    "form.card.login",
    { onsubmit: submit },
    h("h1", {}, "Log in"),
    alert || h("p.muted", {}, "This group shows nothing without a token."),
    h(
      "label",
      {},
      "Token",
      h("input", { type: "password", required: true, autocomplete: "current-password" }),
    ),
    h("button.button.primary", {}, "Log in"),
    h(
      "p.muted",
      {},
      prose(
        "An administrator creates one with `quorate user add NAME --role read`. A user with a " +
          "password gets one from `quorate user login`. It stays in this tab only.",
      ),
    ),
  );
