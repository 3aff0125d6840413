// The views where Quorate is only the etcd of a Milvus. A real one is in pictures.js.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { card, closeTabs, follow, go, launch, open, PHONE, shows } from "./harness/browser.js";
import { flaws } from "./harness/flaws.js";
import { Group } from "./harness/group.js";
import { Milvus, message } from "./harness/milvus.js";

/** No float has this value. */
const ID = 463215987654321001n;
const CHANNEL = `dml_0_${ID}v0`;
const COORDINATORS = ["rootcoord", "datacoord", "querycoord"];
const group = new Group();
const milvus = new Milvus(group);
const browser = await launch();

/** @type {(id: number, rows: number, state: number) => Promise<void>} */
const segment = (id, rows, state) =>
  milvus.put(
    `datacoord-meta/s/${ID}/1/${id}`,
    message({ 1: id, 2: ID, 4: CHANNEL, 5: rows, 6: state }),
  );

before(async () => {
  await group.start(1);
  await group.run("milvus new");
  await milvus.put("session/id", "6");
  for (const id of [1, 2]) await milvus.start(id, ...COORDINATORS);
  await milvus.register(1, ...COORDINATORS);
  for (const [index, role] of ["proxy", "datanode", "querynode"].entries())
    await milvus.start(index + 3, role);
  await milvus.put(`root-coord/collection/${ID}`, message({ 2: message({ 1: "<b>books" }) }));
  await milvus.put(`channelwatch/4/${CHANNEL}`, message({ 3: 3 }));
  await milvus.put(`querycoord-collection-loadinfo/${ID}`, message({ 4: 2 }));
  await milvus.put(`querycoord-replica/${ID}/9`, message({ 1: 9, 3: 5 }));
  await segment(11, 900, 2);
  await segment(11, 1000, 4);
  await segment(12, 200, 2);
  await segment(13, 7000, 6);
});
afterEach(() => closeTabs(browser));
after(() => Promise.all([milvus.stop(), browser.close(), group.stop()]));

test("figures and map are Milvus' own, and lead to a segment's decoded history", async () => {
  const page = await open(browser, group.url());
  await shows(
    page.locator("main"),
    "is healthy",
    "processes up 5",
    "1 loaded",
    "1,200 in 2 segments",
  );
  const file = `${group.folder}/saved`;
  await group.run("snapshot save", file);
  for (const text of [
    await group.run("status"),
    await group.run("snapshot restore --dry-run", file),
  ]) {
    assert.match(text, /1200 rows in 2 segments, 1 of 1 collection loaded/);
    assert.doesNotMatch(text, /^channels +0/m);
  }
  await go(page, "map");
  await shows(card(page, "Processes"), "coordinators 2 standby", ":4 1 channel", ":5 In 1 replica");
  assert.equal(await page.locator(".lane .unsettled").count(), 1);
  await follow(card(page, "Collections"), "<b>books");
  await follow(card(page, "Details"), "Segments");
  await page.locator(".path").click();
  await follow(page, "11");
  await shows(card(page, "Details"), "UTC", `Collection ${ID}`, "State Growing Rows 900");
  assert.deepEqual(await page.locator("mark").allInnerTexts(), ["Flushed", "1000"]);
});

test("a coordinator's failover is one red incident, and one span from the disconnect", async () => {
  const page = await open(browser, group.url(), { viewport: PHONE });
  milvus.kill(1);
  await shows(page.locator(".incident.error"), "What fails", "The standby takes over in");
  await shows(page.locator(".headline:has(.error)"), "Milvus has an outage", "group is healthy");
  assert.match(await group.run("status"), /down since .*\n.*\n +the standby takes over/);
  await group.etcd("lease/revoke", { ID: "1" });
  await milvus.register(2, ...COORDINATORS);
  await go(page, "milvus");
  await shows(card(page, "Past incidents"), "incidents 1", "lasted");
  await go(page, "timeline");
  const losses = page.locator(".event:has(.dot.error)");
  await shows(losses, "over after");
  assert.deepEqual([await losses.count(), await page.locator(".outage").count()], [1, 1]);
  await losses.getByRole("link").first().click();
  await follow(page, "Map");
  await shows(page.locator("main"), "Milvus had an outage", "coordinators 1 disconnected");
  assert.deepEqual(await flaws(page), []);
});

test("a collection beyond the first page is found, and opened by its address", async () => {
  for (let id = 1; id <= 101; id += 1)
    await milvus.put(
      `root-coord/collection/${id}`,
      message({ 2: message({ 1: `c${1000 + id}` }) }),
    );
  await milvus.put("root-coord/database/db-info/7", message({ 2: "shop" }));
  await milvus.put(
    "root-coord/database/collection-info/7/500",
    message({ 2: message({ 1: "orders" }) }),
  );
  for (const view of ["milvus", "map"]) {
    const page = await open(browser, `${group.url()}#/${view}?collection=500`);
    await shows(card(page, "Details").locator("h2"), "orders");
    for (const [text = "", found = ""] of [
      ["orders", "orders"],
      ["default/orders", "No collection has exactly"],
      ["shop/orders", "orders"],
      ["101", "c1101"],
    ]) {
      await page.getByLabel("Find a collection").fill(text);
      await page.keyboard.press("Enter");
      await shows(card(page, "Collections"), found, "All collections");
    }
  }
});

test("an incident lasts until the channels of the lost node have a living owner", async () => {
  await milvus.start(6, "datanode");
  milvus.kill(4);
  const page = await open(browser, `${group.url()}#/milvus`);
  await shows(page.locator(".incident"), "datanode 4");
  await group.etcd("lease/revoke", { ID: "4" });
  await shows(page.locator(".incident.error"), "Milvus has yet to open 1 channel");
  await assert.rejects(group.run("health --milvus"), { stdout: /yet to open 1 channel/ });
  await go(page, "timeline");
  const loss = page.locator(".event:has(.dot.error)", { hasText: "datanode 4" });
  await shows(loss, "ongoing");
  await milvus.put(`channelwatch/6/${CHANNEL}`, message({ 3: 3 }));
  await shows(loss, "over after");
});
