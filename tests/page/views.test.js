// Every view with demo workers, now and in the past.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import {
  card,
  closeTabs,
  follow,
  go,
  launch,
  open,
  PHONE,
  ready,
  shows,
  VIEWS,
} from "./harness/browser.js";
import { flaws } from "./harness/flaws.js";
import { Group } from "./harness/group.js";
import { eventually } from "./harness/wait.js";

/** No float has this value. */
const ID = 463215987654321001n;
const MARKUP = "<script>alert(1)</script><img src=x onerror=alert(2)>";
const group = new Group();
const browser = await launch();

/** @param {string} route */
const visit = (route) => open(browser, `${group.url()}#/${route}`);
const revision = async () => String((await group.json("status")).revision);

before(async () => {
  await group.start(1);
  await group.run("settings set settle_ms=300");
  for (const number of [1, 2, 3]) group.worker("query", `query-${number}`);
  for (const number of [1, 2]) group.worker("data", `data-${number}`);
  await eventually(async () => assert.equal((await group.json("node list")).length, 5));
  await group.collection(ID, "articles", 24);
  await group.collection(ID + 1000n, MARKUP, 6);
  await group.run("collection load articles --wait 30s");
  await group.put("app/mode", "first");
  await group.put("app/mode", "second");
  await group.put("raw/\xff\x00\\x41", "\x00\xfeA");
  await group.put(`markup/${MARKUP}`, `value ${MARKUP}`);
  await eventually(async () => assert.equal((await group.json("status")).channels.watched, 4));
});
afterEach(() => closeTabs(browser));
after(() => Promise.all([browser.close(), group.stop()]));

test("every view has its answer and no flaw, on a light desktop and a dark phone", async () => {
  const page = await visit("overview");
  const answers = ["The group is healthy", "No Milvus", "5 nodes up", "in 3 keys", "events since"];
  for (const look of ["desktop", "phone"]) {
    for (const [index, view] of VIEWS.entries()) {
      await go(page, view);
      await shows(page.locator("h1"), String(answers[index]));
      assert.deepEqual(await flaws(page), [], `${view} on a ${look}`);
    }
    await page.setViewportSize(PHONE);
    await page.getByLabel("Switch light and dark").click();
  }
  await page.locator("h1").evaluate((it) => {
    document.body.append(document.createElement("button"));
    it.style.cssText = "margin: 0 0 -24px; white-space: nowrap; letter-spacing: 1em";
  });
  assert.match((await flaws(page)).join(), /sideways.*cut.*overlap.*button-name/s);
});

test("the map explains a segment by keyboard, and forecasts like the commands", async () => {
  const page = await visit("map");
  const details = card(page, "Details");
  await page.getByRole("link", { name: "query-1" }).press("Enter");
  await follow(details, "Show forecast");
  const moves = /items that move +(\d+)/.exec(await group.run("balance plan --lose query-1"))?.[1];
  await shows(details, `${moves} items would move`);
  assert.deepEqual(await flaws(page), []);
  await details.locator(".cell").first().focus();
  for (const key of ["ArrowRight", "ArrowRight", "Enter"]) await page.keyboard.press(key);
  await shows(details, "Segment 4632159876543210", "How it came about");
  const segment = await details.locator("h2").innerText();
  const { summary } = await group.json(`explain segment ${segment} --collection articles`);
  await page.reload();
  await shows(details, summary);
  await follow(page, "data-1");
  await follow(details, "Show forecast");
  await shows(details, "2 channels would move", "→ data-2");
  await page.keyboard.press("Escape");
  await shows(page.locator(".tile:focus"), "data-1");
  await shows(card(page, "Collections"), String(ID));
});

test("1,000 nodes become a heat map that can be filtered", async () => {
  const page = await visit("milvus");
  await page.route("**/ListNodes", async (route) => {
    /** @type {v1.ListNodesResponse} */
    const real = await (await route.fetch()).json();
    const nodes = Array.from({ length: 1000 }, (_, index) => ({
      ...real.nodes.find((it) => it.role === "ROLE_QUERY"),
      node_id: `${index + 1}`,
      name: `crowd-${index}`,
      segments: 1000,
      used_bytes: `${(index % 13) * 2 ** 30}`,
      status: index === 617 ? "NODE_STATUS_DOWN" : "NODE_STATUS_UP",
    }));
    await route.fulfill({ json: { ...real, nodes } });
  });
  await go(page, "map");
  assert.equal(await page.locator(".cell").count(), 1000);
  await page.getByLabel("Filter nodes").pressSequentially("down");
  await shows(page.locator(".tile"), "crowd-617 down");
  await page.unrouteAll({ behavior: "wait" });
});

test("a password hash of Milvus is masked", async () => {
  const key = "by-dev/meta/root-coord/credential/users/root";
  await group.put(key, '{"encrypted_password":"$2a$04$secret"}');
  const page = await visit(`keys?key=${key}`);
  await shows(card(page, "Details"), "38 B", "It may hold credentials");
  assert.ok(!(await page.content()).includes("$2a$"));
  await group.kv("deleterange", { key: btoa(key) });
});

test("a key's history grows live, and focus, scroll and selection stay", async () => {
  const page = await visit("keys");
  await follow(page, "raw/");
  await follow(page, String.raw`\xff\x00\x5cx41`);
  await shows(card(page, "Details"), "binary", "00 fe 41");
  await page.setViewportSize({ width: 1280, height: 300 });
  await go(page, "keys?prefix=app/&key=app/mode");
  await page.getByLabel("Prefix").fill("half typed");
  await page.getByText("first", { exact: true }).selectText();
  await page.evaluate(() => scrollTo(0, 40));
  const state = () =>
    page.evaluate(() => [scrollY, String(getSelection()), document.activeElement?.textContent]);
  assert.deepEqual(await state(), [40, "first", "first"]);
  await group.put("app/mode", "third");
  await shows(page.locator("pre"), "third second first");
  assert.deepEqual(await state(), [40, "first", "first"]);
  assert.equal(await page.getByLabel("Prefix").inputValue(), "half typed");
});

test("markup in a collection's name, a key, a value and a reason stays text", async () => {
  await group.run("balance pause --reason", `reason ${MARKUP}`);
  const page = await visit("map");
  const key = new URLSearchParams({ key: `markup/${MARKUP}` });
  for (const [route = "", name = "", ...texts] of [
    ["map", "Collections", MARKUP],
    ["map", "Waiting", `reason ${MARKUP}`],
    [`map?collection=${ID + 1000n}`, "Details", MARKUP],
    ["keys?prefix=markup/", "Keys", "<script>alert(1)</"],
    [`keys?${key}`, "Details", `markup/${MARKUP}`, `value ${MARKUP}`],
    ["timeline", "Events", `reason ${MARKUP}`],
    ["timeline?from=2", "What changed", MARKUP],
  ]) {
    await go(page, route);
    await shows(card(page, name), ...texts);
    assert.equal(await page.locator("body script, main img").count(), 0);
  }
});

test("three past moments are what the commands say, then and with --at", async () => {
  const moments = [];
  for (const change of [
    "node drain data-1",
    "node drain query-1",
    `collection load ${ID + 1000n}`,
  ]) {
    await group.run(`${change} --wait 30s`);
    await group.put("app/step", change);
    moments.push({ change, at: await revision(), nodes: await nodesByCommand("") });
  }
  assert.equal(new Set(moments.map((it) => it.nodes.join())).size, 3);
  await group.run("collection release articles --wait 30s");
  await group.put("app/step", "present");
  const page = await visit("map");
  for (const { change, at, nodes } of moments) {
    assert.deepEqual(await nodesByCommand(` --at ${at}`), nodes);
    await go(page, `map?at=${at}`);
    await shows(page.locator(".tile"), ...nodes);
    await follow(page, "Overview");
    const status = await group.json(`status --at ${at}`);
    await shows(
      page.locator("main"),
      `revision ${at}`,
      `Nodes up ${status.nodes.up} ${status.nodes.stopping} stopping`,
    );
    await go(page, `keys?key=app/step&at=${at}`);
    await shows(page.locator("pre").first(), change);
  }
  const [from, , to] = moments.map((it) => it.at);
  await go(page, `timeline?from=${from}&at=${to}&rows=more`);
  /** @type {{sections: v1.DiffSection[]}} */
  const { sections } = await group.json(`diff ${from} ${to}`);
  await shows(
    card(page, "What changed"),
    "query-1",
    ...sections.flatMap((it) => it.rows.map((row) => row.what)),
  );
  assert.deepEqual(await flaws(page), []);
});

test("the time line is dragged and stepped, and says what it cannot show", async () => {
  const page = await visit("map");
  const [slider, main] = [page.getByRole("slider"), page.locator("main")];
  await slider.dragTo(slider, { targetPosition: { x: 1, y: 25 } });
  await shows(main, "You are looking at the past");
  await ready(page);
  const at = String(/at=(\d+)/.exec(page.url())?.[1]);
  assert.ok(BigInt(at) < BigInt(await revision()));
  assert.equal(await page.locator(".tile").count(), (await nodesByCommand(` --at ${at}`)).length);
  await slider.press("End");
  await shows(page.getByRole("status"), "Live");
  await page.getByLabel("Previous event").click();
  await ready(page);
  await shows(main, "You are looking at the past", "query-2");
  await go(page, "map?at=999999999");
  await shows(main, "That moment cannot be shown");
  const json = { reason: "PAST_GONE", message: "no longer kept" };
  await page.route("**/api/*", (route) =>
    route.request().headers()["quorate-at"]
      ? route.fulfill({ status: 404, json })
      : route.fallback(),
  );
  await go(page, "map?at=3");
  await shows(main, "too far back", "no longer kept", "Go to the oldest moment");
});

test("an address takes an age or a time, and refuses what is no moment", async () => {
  await group.put("app/time", "before");
  const page = await visit("keys");
  for (const moment of ["0s", new Date().toJSON().replace("Z", "+00:00")]) {
    await page.evaluate((at) => location.assign(`#/keys?key=app/time&at=${at}`), moment);
    await page.waitForURL(/at=\d+&t=\d+$/);
    await shows(page.locator("main"), "You are looking at the past", "before");
    await group.put("app/time", "after");
    assert.equal(await page.locator("pre").first().innerText(), "before");
  }
  await go(page, "timeline?from=9d");
  await shows(page.locator("h1"), "too far back");
  await go(page, "map?at=yesterday");
  await shows(page.locator("main"), "cannot be shown", "takes a revision");
});

test("a slow look back says so, and holds one connection however often it is moved", async () => {
  const page = await visit("map");
  const held = new Set();
  page.on("requestfailed", (it) => held.delete(it));
  await page.route("**/api/*", (route, it) =>
    it.headers()["quorate-at"] ? held.add(it) : route.fallback(),
  );
  for (const at of ["3", "4"]) {
    await page.evaluate((to) => location.assign(`#/map?at=${to}`), at);
    await shows(page.getByRole("status"), "Rebuilding");
    await shows(page.locator("main"), "Rebuilding that moment", `revision ${at}`);
  }
  await eventually(() =>
    assert.deepEqual(
      [...held].map((it) => it.headers()["quorate-at"]),
      ["4"],
    ),
  );
});

test("blank and long keys can be chosen, and a value cannot reverse itself", async () => {
  await group.put("odd/ ", "\xe2\x80\xaeevil");
  await group.put(`odd/${"x".repeat(3000)}end`, "");
  const page = await visit("keys?prefix=odd/");
  await shows(card(page, "Keys"), "x…x", "xend");
  await follow(page, String.raw`\x20`);
  await shows(card(page, "Details"), String.raw`odd/\x20`, "e2 80 ae");
});

test("a range delete is on the time line, but not as an operator's", async () => {
  for (const key of ["range/1", "range/2"]) await group.put(key, "");
  await group.kv("deleterange", { key: btoa("range/"), range_end: btoa("range0") });
  const page = await visit("timeline?kind=keys");
  await shows(card(page, "Events"), "2 keys were deleted");
  await go(page, "timeline?kind=operator");
  assert.doesNotMatch(await card(page, "Events").innerText(), /were deleted/);
});

test("a deleted key is found by its name, also beside longer ones", async () => {
  for (const key of ["gone/a", "gone/ab", "gone/c"]) await group.put(key, `was ${key}`);
  const page = await visit("keys");
  for (const key of ["gone/a", "gone/c"]) {
    await group.kv("deleterange", { key: btoa(key) });
    await page.getByLabel("Prefix").fill(key);
    await page.keyboard.press("Enter");
    const line = card(page, "Keys").locator(".note", { hasText: `${key} was deleted` });
    await line.waitFor();
    assert.equal(await page.locator("input:focus").count(), 1);
    await follow(line, key);
    await shows(card(page, "Details"), "deleted", `was ${key}`);
  }
});

/** Each node, worded like its tile. @type {(flags: string) => Promise<string[]>} */
async function nodesByCommand(flags) {
  /** @type {Record<string, string | number>[]} */
  const nodes = await group.json(`node list${flags}`);
  return nodes.map(({ name, role, status, watched, query_channels: shards, segments }) => {
    const served = `${shards} shard${shards === 1 ? "" : "s"}, ${segments} segment`;
    return `${name} ${status} ${role === "data" ? `${watched} channel` : served}`;
  });
}
