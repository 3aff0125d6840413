// Draws the page whenever the address or an answer changes, and while time passes.

import { token, UNAVAILABLE } from "./core/api.js";
import { contact, presentStatus } from "./core/contact.js";
import { h, patch } from "./core/dom.js";
import { view } from "./core/route.js";
import { askOnce, FORBIDDEN, isPast, isWaiting, loginDemand, track } from "./core/store.js";
import { headline } from "./parts/blocks.js";
import { contactBanner, pastBanner } from "./shell/banner.js";
import { applyTheme, bar } from "./shell/bar.js";
import { closeOnEscape, followDetails, leaveScrolling } from "./shell/focus.js";
import { login, notAllowed, uncheckedLogin } from "./shell/login.js";
import { beforeMoment } from "./shell/past.js";
import { scrubber } from "./shell/scrubber.js";
import { VIEWS } from "./views/all.js";

const TICK_MS = 700;
/** So long the last view stays, faded, for the answers of the next: nothing jumps or flickers. */
const HOLD_MS = 600;

const header = /** @type {HTMLElement} */ (document.querySelector("header"));
const main = /** @type {HTMLElement} */ (document.querySelector("main"));
let address = location.hash;
let drawnView = view();
let holdUntilMs = 0;
let frame = 0;

const content = () => {
  const chosen = VIEWS.find(({ name }) => name === view());
  document.title = `${chosen?.title ?? "Not found"} · Quorate`;
  if (!chosen) return headline("plain", "There is no such view", "Choose one above.");
  return beforeMoment() ?? chosen.draw();
};

const page = () => {
  const demand = loginDemand();
  if (demand) return { top: bar(false), body: login(demand) };
  const caller = askOnce("GetCaller");
  if (!caller.data && !caller.error)
    return { top: bar(false), body: h("p.note", {}, "Connecting…") };
  if (token() && caller.error?.status === UNAVAILABLE)
    return { top: bar(false), body: uncheckedLogin() };
  const refusal = presentStatus().error;
  if (refusal?.status === FORBIDDEN) return { top: bar(false), body: notAllowed(refusal.message) };
  const isOutdated = !isPast() && !["live", "connecting"].includes(contact());
  return {
    top: [bar(true), scrubber()],
    body: [
      contactBanner(),
      pastBanner(),
      h("div.stack", { key: view(), class: isOutdated && "outdated" }, content()),
    ],
  };
};

const draw = () => {
  if (address !== location.hash) holdUntilMs = performance.now() + HOLD_MS;
  address = location.hash;
  const { top, body } = page();
  const isHeld = isWaiting() && performance.now() < holdUntilMs;
  patch(header, top);
  main.ariaBusy = String(isHeld);
  if (isWaiting()) delete main.dataset.ready;
  else main.dataset.ready = address;
  if (isHeld) return;
  patch(main, body);
  if (drawnView !== view()) scrollTo(0, 0);
  drawnView = view();
  followDetails(isWaiting());
};

/** A hidden tab is not drawn, and so asks nothing. */
const schedule = () => {
  cancelAnimationFrame(frame);
  if (!document.hidden) frame = requestAnimationFrame(() => track(draw));
};

applyTheme();
addEventListener("redraw", schedule);
addEventListener("hashchange", () => track(draw));
addEventListener("keydown", closeOnEscape);
for (const gesture of ["wheel", "touchmove"]) addEventListener(gesture, leaveScrolling);
document.addEventListener("visibilitychange", schedule);
setInterval(schedule, TICK_MS);
track(draw);
