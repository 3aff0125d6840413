// The page with 20,000 collections, most of them released and loaded on demand.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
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

const TENANTS = 20_000;
/** A list of all would take some megabytes. */
const ANSWER_BYTES_MAX = 200_000;
const group = new Group();
const browser = await launch();

/** @type {(id: number, name: string, database?: string) => object} */
const tenant = (id, name, database = "") => ({
  collection_id: id,
  name,
  database,
  partitions: [{ partition_id: 1, name: "_default" }],
  channels: [`tenant_${id}`],
  segments: [{ segment_id: id, partition_id: 1, channel: `tenant_${id}`, rows: 10, bytes: 1000 }],
});

before(async () => {
  await group.start(1);
  group.worker("query", "query-1");
  const collections = Array.from({ length: TENANTS - 1 }, (_, at) => tenant(at + 1, `t${at + 1}`));
  collections.push(tenant(TENANTS, "orders", "shop"));
  const file = join(group.folder, "catalog.json");
  writeFileSync(file, JSON.stringify({ databases: [{ name: "shop" }], collections }));
  await group.run("collection put --file", file);
  await group.run("collection on-demand t2 on");
  await group.run("collection on-demand --database shop on");
  await eventually(() => group.run("collection load t19000"));
  await group.run("collection load t19000 --wait 30s");
});
afterEach(() => closeTabs(browser));
after(() => Promise.all([browser.close(), group.stop()]));

test("no view fetches or draws all collections", async () => {
  const page = await open(browser, `${group.url()}#/none`);
  /** @type {Map<string, number>} */
  const largest = new Map();
  await page.route("**/api/*", async (route) => {
    const response = await route.fetch();
    const call = route.request().url().split("/").pop() ?? "";
    largest.set(call, Math.max(largest.get(call) ?? 0, (await response.body()).length));
    await route.fulfill({ response });
  });
  for (const route of [...VIEWS, "map?node=1", "map?collection=19000"]) {
    await go(page, route);
    assert.deepEqual(await page.locator(".refusal").allInnerTexts(), [], route);
    assert.ok((await page.locator("main *").count()) < TENANTS / 4, `${route} draws too much`);
  }
  await page.unrouteAll({ behavior: "wait" });
  assert.ok(largest.has("ListCollections"));
  assert.deepEqual(
    [...largest].filter(([, bytes]) => bytes > ANSWER_BYTES_MAX),
    [],
  );
});

test("collections are paged, looked up and shown with their mark", async () => {
  const page = await open(browser, `${group.url()}#/map`);
  const list = card(page, "Collections");
  const rows = list.locator("tbody tr");
  /** @param {string} text */
  const find = async (text) => {
    await page.getByLabel("Find a collection").fill(text);
    await page.keyboard.press("Enter");
    await ready(page);
    assert.equal(await page.locator("input:focus").count(), 1);
  };
  await shows(list, "20,000", "t1 not loaded 1 ", "t2 not loaded on demand 2 ");
  await follow(list, "Next page");
  await shows(rows.first(), "t101");
  assert.ok(Number((await rows.first().boundingBox())?.y) > 0, "the new page begins out of sight");

  for (const text of ["orders", "shop/orders", ` ${TENANTS} `]) {
    await find(text);
    await shows(rows, "orders in shop not loaded on demand 20000");
    assert.equal(await rows.count(), 1);
  }
  for (const text of ["nobody", "no/body", "0", "9".repeat(20)]) {
    await find(text);
    await shows(list, "No collection has exactly this name");
  }
  await find("t19000");
  await shows(rows, "t19000 loaded 19000");
  await follow(list, "t19000");
  await follow(list, "All collections");
  await shows(rows.first(), "t101");
  await shows(card(page, "Details").locator("h2"), "t19000");
  await find("shop/orders");
  await page.setViewportSize(PHONE);
  assert.deepEqual(await flaws(page), []);
});

test("a node's panel names collections that are not listed", async () => {
  const page = await open(browser, `${group.url()}#/map?node=1`);
  await shows(card(page, "Details").locator(".held"), "t19000");
});
