// The address holds all that is chosen: `#/map?node=7&at=1234`.

/** @typedef {Record<string, string>} Params */

/** The revision shown, the time picked for it, the revision compared with, and the time span. */
const OF_TIME = ["at", "t", "from", "span"];

export const view = () => /^#\/(\w+)/.exec(location.hash)?.[1] ?? "overview";

/** One drawing of a large map reads it thousands of times. */
let parsed = { hash: "", all: /** @type {Params} */ ({}) };

const params = () => {
  const { hash } = location;
  if (parsed.hash !== hash)
    parsed = { hash, all: Object.fromEntries(new URLSearchParams(hash.replace(/^[^?]*/, ""))) };
  return parsed.all;
};

/** @type {(name: string) => string} */
export const param = (name) => params()[name] ?? "";

/** Empty unless the parameter is a whole number. @type {(name: string) => string} */
export const digits = (name) => (/^\d{1,20}$/.test(param(name)) ? param(name) : "");

/** @type {(name: string, all: Params) => string} */
const address = (name, all) => {
  const query = new URLSearchParams(Object.entries(all).filter(([, value]) => value)).toString();
  return `#/${name}${query && "?"}${query.replaceAll("%2F", "/")}`;
};

/** This address with changes; an empty value removes. @type {(changes: Params) => string} */
export const here = (changes) => address(view(), { ...params(), ...changes });

/** A view at the same moment. @type {(name: string, chosen?: Params) => string} */
export const to = (name, chosen = {}) => {
  const kept = Object.entries(params()).filter(([key]) => OF_TIME.includes(key));
  return address(name, { ...Object.fromEntries(kept), ...chosen });
};

/** This view at a revision; empty: live. @type {(revision: string) => string} */
export const atRevision = (revision) => here({ at: revision, t: "" });
