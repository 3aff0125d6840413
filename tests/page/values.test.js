// What users wrote is shown as they wrote it, whole, and where they can see it.

import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import {
  card,
  closeTabs,
  DESKTOP,
  follow,
  launch,
  open,
  PHONE,
  ready,
  shows,
} from "./harness/browser.js";
import { Group } from "./harness/group.js";
import { eventually } from "./harness/wait.js";

const group = new Group();
const browser = await launch();

/** @type {(key: string, text: string) => Promise<void>} */
const putText = (key, text) => group.put(key, Buffer.from(text).toString("latin1"));

before(() => group.start(1));
afterEach(() => closeTabs(browser));
after(() => Promise.all([browser.close(), group.stop()]));

test("a long text stays text in every version, and links lead to all of it", async () => {
  await putText("long", `${"日本語".repeat(8000)}the end`);
  await putText("long", "short");
  const page = await open(browser, `${group.url()}#/keys?key=long`);
  const details = card(page, "Details");
  await shows(details, "short", "日本語日本語", "first 4 KiB shown");
  await follow(details, "More of this value");
  await shows(details, "日本語日本語", "first 64 KiB shown");
  await follow(details, "More of this value");
  await shows(details, "日本語the end");
  await follow(details, "Back to the newest version");
  await shows(details, "short");
});

test("versions beyond the first hundred can be reached", async () => {
  for (let number = 1; number <= 102; number++) await group.put("often", `value ${number}.`);
  const page = await open(browser, `${group.url()}#/keys?key=often`);
  await shows(card(page, "Details"), "value 102.", "value 3.");
  await follow(page, "Older versions");
  await shows(card(page, "Details"), "value 2.", "value 1.");
});

test("a name that looks like a size, a time or a command is not rewritten", async () => {
  const name = "del/5000 bytes `x` 1700000000000 ms";
  for (const key of [name, `${name} too`]) await group.put(key, "");
  await group.kv("deleterange", { key: btoa("del/"), range_end: btoa("del0") });
  await group.run("balance pause --reason", name);
  const page = await open(browser, `${group.url()}#/timeline`);
  const deleted = page.locator(".event", { hasText: "keys were deleted" });
  await shows(deleted, name);
  await follow(deleted, "Compare");
  await shows(card(page, "What changed").locator("ins"), name);
});

test("details that take long to load open in sight", async () => {
  for (let number = 0; number < 60; number++) await group.put(`many/${number}`, "x\n".repeat(99));
  for (const viewport of [PHONE, DESKTOP]) {
    const page = await open(browser, `${group.url()}#/keys?prefix=many/&sort=name`, { viewport });
    await page.route("**/DescribeKey", (route) => setTimeout(1500).then(() => route.continue()));
    await page.locator("a.path").last().click();
    await shows(card(page, "Details"), "Version 1");
    await ready(page);
    await eventually(async () => {
      const header = await page.locator("header").boundingBox();
      const top = Number((await page.locator(".detail-head").boundingBox())?.y);
      const covered = Math.max(0, Number(header?.y) + Number(header?.height));
      assert.ok(top >= covered - 1 && top < viewport.height * 0.75, `it begins at ${top}`);
    });
  }
});
