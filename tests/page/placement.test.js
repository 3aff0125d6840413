// The map and the time line of a group with two replicas, a death, and too little room.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { card, closeTabs, follow, launch, open, PHONE, shows } from "./harness/browser.js";
import { flaws } from "./harness/flaws.js";
import { Group } from "./harness/group.js";
import { eventually } from "./harness/wait.js";

const group = new Group();
const browser = await launch();

before(async () => {
  await group.start(1);
  await group.run("settings set settle_ms=300 ttl_ms=4000");
  for (const name of ["query-1", "query-2"]) group.worker("query", name, "--memory=8GiB");
  await eventually(async () => assert.equal((await group.json("node list")).length, 2));
  await group.collection(100n, "twice", 2);
  await group.run("collection load twice --replicas 2 --wait 30s");
});
afterEach(() => closeTabs(browser));
after(() => Promise.all([browser.close(), group.stop()]));

test("each copy of a segment is explained", async () => {
  const page = await open(browser, `${group.url()}#/map?collection=100&segment=102`);
  await shows(card(page, "Details"), "in replica 1", "in replica 2", "is query-1", "is query-2");
  assert.deepEqual(await flaws(page), []);
  assert.match(await group.run("explain segment 102 --collection twice"), /its copy .* is /);
});

test("segments that wait for room are in the headline, with sizes that can be read", async () => {
  await group.collection(1000n, "large", 4);
  await group.run("collection load large --wait 30s");
  await group.collection(1000n, "large", 130);
  const page = await open(browser, `${group.url()}#/map`);
  const waiting = card(page, "Waiting");
  await shows(waiting, "it needs 512 MiB");
  assert.doesNotMatch(await waiting.innerText(), /^(\w+: )?collection 1000/m);
  await eventually(async () => assert.match(await page.locator("h1").innerText(), /1\d\d items/));
  assert.doesNotMatch(await waiting.innerText(), /\d{7} (free|bytes)|: and \d+ more wait/);
  await group.run("collection release large");
});

test("a worker that health calls silent is marked on the map", async () => {
  const page = await open(browser, `${group.url()}#/map`);
  await group.run("settings set ttl_ms=12000");
  group.worker("data", "data-1");
  await shows(card(page, "Nodes"), "data-1");
  group.signal("data-1", "SIGSTOP");
  await shows(page.locator(".tile .badge.warning"), "up, silent");
  group.signal("data-1", "SIGCONT");
});

test("Compare beside a death begins before it, and comes into sight on a phone", async () => {
  group.signal("query-2", "SIGKILL");
  const page = await open(browser, `${group.url()}#/timeline`, {
    viewport: { ...PHONE, height: 300 },
  });
  await follow(page.locator(".event:has(.dot.error)", { hasText: "query-2" }), "Compare");
  const changes = card(page, "What changed");
  await shows(changes.locator(".part", { hasText: "Nodes" }).first(), "1 removed", "query-2");
  const top = Number((await changes.boundingBox())?.y);
  assert.ok(top > -5 && top < 300, `it begins at ${top}`);
  const compared = page.url();
  await page.goto(`${group.url()}#/map`);
  await follow(page, "See where its segments went");
  await shows(changes, "Shards and segments", "on query-2");
  assert.equal(page.url(), compared);
});
