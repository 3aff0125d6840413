// One call to the member that served the page, and the token that goes with it.

/** @typedef {{status: number, reason: string, message: string, takesToken?: boolean}} Refusal */

/** The status of a call that got no answer from a member. */
export const UNREACHABLE = 0;
/** The member answers, but cannot serve the call now. */
export const UNAVAILABLE = 503;
const TIMEOUT_MS = 15_000;
/** For calls that may restore a snapshot, or plan for every segment. */
const LONG_TIMEOUT_MS = 180_000;
const LONG = ["CompareMoments", "PlanBalance"];
const TOKEN = "quorate-token";

/** Only the browser knows whether its own end has TLS or stays on its machine. */
export const isPrivate = () => isSecureContext;

/** It lasts as long as the tab, and is never part of an address. */
export const token = () => (isPrivate() && sessionStorage.getItem(TOKEN)) || "";

/** @type {(value: string) => void} */
export const keepToken = (value) => sessionStorage.setItem(TOKEN, value);

/** @typedef {{data?: unknown, error?: Refusal, ageMs: number}} Reply */

/** @type {(method: string, body: string, revision: string, stop: AbortSignal) => Promise<Reply>} */
export const call = async (method, body, revision, stop) => {
  const headers = new Headers({ "content-type": "application/json" });
  if (token()) headers.set("authorization", `Bearer ${encodeURI(token())}`);
  if (revision) headers.set("quorate-at", revision);
  try {
    // A short call is left to finish, since stopping it closes its connection.
    const signal =
      revision || LONG.includes(method)
        ? AbortSignal.any([stop, AbortSignal.timeout(LONG_TIMEOUT_MS)])
        : AbortSignal.timeout(TIMEOUT_MS);
    const response = await fetch(`api/${method}`, { method: "POST", headers, body, signal });
    const data = await response.json();
    const ageMs = Number(response.headers.get("quorate-age-ms"));
    if (response.ok) return { data, ageMs };
    const { reason = "", message = response.statusText } = data;
    const takesToken = response.headers.has("www-authenticate");
    return { error: { status: response.status, reason, message, takesToken }, ageMs };
  } catch {
    const message = "The member does not answer.";
    return { error: { status: UNREACHABLE, reason: "", message }, ageMs: 0 };
  }
};
