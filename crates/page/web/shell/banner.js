// Says so whenever the view is not the live state of a working group.

import { contact, presentStatus } from "../core/contact.js";
import { h } from "../core/dom.js";
import { time } from "../core/format.js";
import { shownMs, shownOutage } from "../core/moment.js";
import { atRevision, digits, to } from "../core/route.js";
import { link, prose } from "../parts/blocks.js";

/** @import {Child} from "../core/dom.js" */

export const contactBanner = () => {
  const { data, error, madeMs } = presentStatus();
  const member = data ? `Member ${data.header?.member}` : "The member";
  const since = data ? `What you see is from ${time(madeMs)} UTC.` : "";
  const cause = error?.status ? `refuses: ${error.message}` : "does not answer";
  const [title, text] = {
    connecting: [],
    live: [],
    "out of reach": [
      "Out of reach.",
      `${member} ${cause}. ${since} This page keeps trying; every other member serves it too.`,
    ],
    stale: ["Waiting for an answer.", since],
    "no group": ["No group yet.", "`quorate member bootstrap` forms one."],
    "no quorum": [
      "No quorum.",
      `${member} cannot reach a majority. You see what it last knew, which may be out of date.`,
    ],
    "not ready": ["Not ready.", `${member} is not serving yet. What you see may be out of date.`],
  }[contact()];
  const remedy = contact() === "no quorum" && [
    " ",
    link(to("overview", { at: "", t: "" }), "See what to do"),
  ];
  return (
    text && h("p.banner.error", { role: "alert" }, h("strong", {}, title), " ", prose(text), remedy)
  );
};

/** @type {() => Child} */
export const pastBanner = () => {
  const [at, ms] = [digits("at"), shownMs()];
  return (
    at &&
    h(
      "div.banner.past.row",
      {},
      h(
        "p.grow",
        {},
        h("strong", {}, "You are looking at the past: "),
        ms && `${time(ms)} UTC, `,
        `revision ${at}`,
        shownOutage() && ". There was no quorum then.",
      ),
      link(to("timeline", { from: at, at: "", t: "" }), "What changed since?"),
      link(atRevision(""), "Back to live"),
    )
  );
};
