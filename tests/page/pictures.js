// Takes and checks pictures of every view while a real Milvus loses a query node.
// tests/milvus/lab/page.py runs it, and kills the node when it prints `kill`.

import assert from "node:assert/strict";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  card,
  closeTabs,
  DESKTOP,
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

/** @import {Page} from "playwright-core" */

const README_PICTURE = fileURLToPath(new URL("../../docs/page.png", import.meta.url));
const [url = "", folder = ""] = process.argv.slice(2);
/** @type {string[]} */
const found = [];

/** @type {(page: Page, name: string) => Promise<void>} */
const take = async (page, name) => {
  await ready(page);
  await page.mouse.move(0, 0);
  for (const size of [PHONE, DESKTOP]) {
    await page.setViewportSize(size);
    await page.evaluate(() => scrollTo(0, 0));
    await page.screenshot({ path: join(folder, `${name}-${size.width}.png`), fullPage: true });
    found.push(...(await flaws(page)).map((flaw) => `${name}-${size.width}: ${flaw}`));
  }
};

/** @type {(page: Page, suffix: string) => Promise<void>} */
const takeViews = async (page, suffix) => {
  for (const view of VIEWS) {
    await follow(page.getByRole("navigation", { name: "Views" }), view);
    await take(page, view + suffix);
  }
};

/** Recovery takes only seconds; the time line holds it still. @param {Page} page */
const takeKill = async (page) => {
  await go(page, "map");
  const before = Number((await page.locator(".lost").getAttribute("href"))?.split("at=")[1]);
  for (
    let step = 1;
    step === 1 || !(await page.locator(".mosaic .unsettled:not(.shard)").count());
    step++
  ) {
    assert.ok(step < 50, "no segment was loading after the kill");
    await go(page, `map?at=${before + step}`);
  }
  await page.mouse.move(0, 0);
  if (!process.env.PAGE_KEEP_PICTURE) await page.screenshot({ path: README_PICTURE });
  await page.emulateMedia({ colorScheme: "dark" });
  await takeViews(page, "-past-dark");
  await page.emulateMedia({ colorScheme: "light" });
};

/** @param {Page} page */
const takeDetails = async (page) => {
  await go(page, "map");
  await follow(page, "See the moment before");
  await follow(page, "What changed since?");
  await take(page, "compare");
  await go(page, "map");
  await page.locator(".tile").first().click();
  await follow(page, "Show forecast");
  await take(page, "node");
  await page.locator(".cell").last().click();
  await take(page, "segment");
  await follow(page, "products");
  await take(page, "collection");
  await go(page, "milvus");
  await follow(card(page, "Data channels"), "dml");
  await take(page, "channel");
  await go(page, "keys?prefix=by-dev/meta/datacoord-meta/channel-cp/");
  await follow(page, "dml");
  await take(page, "key");
};

const browser = await launch();
try {
  const page = await open(browser, `${url}#/milvus`);
  console.log("kill");
  await shows(page.locator("main"), "1 querynode down", "connection closed");
  await takeViews(page, "");
  await takeDetails(page);
  await takeKill(page);
  await closeTabs(browser);
} finally {
  for (const flaw of found) console.error(flaw);
  await browser.close();
}
assert.equal(found.length, 0);
