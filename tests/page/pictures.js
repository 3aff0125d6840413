// Takes and checks pictures of every view while a real Milvus loses a process.
// tests/milvus/test_pictures.py runs it, and kills the process when it prints `kill`.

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
const [url = "", folder = "", scene = ""] = process.argv.slice(2);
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
  const before = Number(
    (await page.locator(".lost a").first().getAttribute("href"))?.split("at=")[1],
  );
  for (
    let step = 1;
    step === 1 || !(await page.locator(".mosaic .unsettled:not(.shard)").count());
    step++
  ) {
    assert.ok(step < 50, "no segment was loading after the kill");
    await go(page, `map?at=${before + step}`);
  }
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

/** Quorate is the query coordinator. @param {Page} page */
const takeLostNode = async (page) => {
  await shows(page.locator("main"), "querynode 2 1 down", "connection closed");
  await takeViews(page, "");
  await takeDetails(page);
  await takeKill(page);
};

/** Quorate is only the etcd. @param {Page} page */
const takeFailover = async (page) => {
  await shows(page.locator(".incident"), "The standby takes over in");
  // The checks take longer than the outage, so they look at it afterwards.
  for (const view of ["overview", "timeline", "keys", "milvus", "map"]) {
    await go(page, view);
    await page.screenshot({ path: join(folder, `${view}-live.png`), fullPage: true });
  }
  if (!process.env.PAGE_KEEP_PICTURE) {
    await page.screenshot({ path: README_PICTURE, fullPage: true });
    await shows(page.locator("h1"), "Milvus has an outage");
  }
  await go(page, "timeline");
  const loss = page.locator(".event:has(.dot.error)");
  await loss.getByText("over after").waitFor({ timeout: 90_000 });
  assert.equal(await loss.count(), 1);
  await takeViews(page, "-after");
  await follow(loss, "Compare");
  await take(page, "compare");
  await loss.getByRole("link").first().click();
  await page.emulateMedia({ colorScheme: "dark" });
  await takeViews(page, "-past-dark");
  await page.emulateMedia({ colorScheme: "light" });
  await follow(page, "Map");
  await follow(page, "disconnected");
  await take(page, "process");
  await follow(card(page, "Collections"), "products");
  await take(page, "collection");
  await follow(card(page, "Details"), "Segments");
  await page.locator(".path").first().click();
  await page.locator('.path[href*="key="]').first().click();
  await shows(card(page, "Details"), "State Flushed");
  await take(page, "segment");
};

const browser = await launch();
try {
  const page = await open(browser, `${url}#/milvus`);
  console.log("kill");
  await (scene === "failover" ? takeFailover : takeLostNode)(page);
  await closeTabs(browser);
} finally {
  for (const flaw of found) console.error(flaw);
  await browser.close();
}
assert.equal(found.length, 0);
