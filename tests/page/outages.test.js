// What the history tells of a time without a quorum, and of the workers that lived through it.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import { setTimeout } from "node:timers/promises";
import { card, closeTabs, follow, go, launch, open, ready, shows } from "./harness/browser.js";
import { Group } from "./harness/group.js";
import { eventually } from "./harness/wait.js";

/** @import {TestContext} from "node:test" */

/** Longer than the sessions here, and than what counts as an election. */
const OUTAGE_MS = Number(process.env.PAGE_OUTAGE_MS ?? 6000);
/** Members note their contact once a second, and take a silent leader for gone after another. */
const BLUR_MS = 2000;
const WORKERS = ["query-1", "query-2", "data-1"];
const browser = await launch();
after(() => closeTabs(browser).finally(() => browser.close()));

/** @type {(group: Group) => Promise<{text: string, at_ms: number, until_ms: number}[]>} */
const notable = async (group) => {
  const lines = (await group.run("events --notable -o json")).trim().split("\n");
  return lines.map((line) => JSON.parse(line));
};

/** @param {Group} group */
const outages = async (group) => (await notable(group)).filter((it) => it.until_ms);

/** @type {(context: TestContext, signal: NodeJS.Signals) => Promise<void>} */
const loseTwo = async (context, signal) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(3);
  await group.run("settings set ttl_ms=4000");
  for (const name of WORKERS) group.worker(name.slice(0, -2), name);
  await eventually(async () => assert.equal((await group.json("node list")).length, 3));
  const leader = Number((await group.json("status")).leader);
  const survivor = signal === "SIGSTOP" ? leader : (leader % 3) + 1;
  const lost = [1, 2, 3].filter((member) => member !== survivor);
  const page = await open(browser, `${group.url(survivor)}#/timeline`);
  const [main, events] = [page.locator("main"), card(page, "Events")];

  const beforeMs = Date.now();
  for (const member of lost) group.signal(`member-${member}`, signal);
  const [lostMs, outage] = [Date.now(), setTimeout(OUTAGE_MS)];
  await shows(events, "has reached no quorum since", "ongoing");
  await follow(page.getByRole("alert"), "See what to do");
  await shows(card(page, "Findings"), "start the members that are down");
  await outage;
  const backMs = Date.now();
  for (const member of lost)
    signal === "SIGSTOP" ? group.signal(`member-${member}`, "SIGCONT") : group.restart(member);

  await go(page, "timeline");
  await shows(events, "had no quorum for", ...WORKERS.map((it) => `${it} registered again`));
  assert.doesNotMatch(await events.innerText(), /replaced|gave up/);
  const [told] = await eventually(async () => {
    await group.run("health");
    const all = await outages(group);
    assert.match(String(all[0]?.text), /the group had no quorum/);
    return all;
  });
  assert.ok(told && told.until_ms >= backMs - BLUR_MS, JSON.stringify(told));
  assert.ok(told.at_ms >= beforeMs - BLUR_MS && told.at_ms <= lostMs + BLUR_MS);

  const [inside, earlier] = [told.at_ms + 1000, told.at_ms - 1].map((it) => new Date(it).toJSON());
  await assert.rejects(group.run(`health --at ${inside}`), {
    code: 6,
    stdout: /had no quorum/,
  });
  await group.run(`health --at ${earlier}`);
  await events.locator(".event", { hasText: "had no quorum" }).getByRole("link").first().click();
  await follow(page, "Overview");
  await shows(main, "The group was unhealthy", "There was no quorum then");
  await page.getByLabel("Previous event").click();
  await shows(page.locator("h1"), "The group was healthy");
  await ready(page);
  assert.doesNotMatch(await main.innerText(), /no quorum/);
  await page.getByLabel("Next event").click();
  await shows(main, "The group was unhealthy", "There was no quorum then");
  const during = page.url();
  await page.getByLabel("Next event").click();
  await eventually(() => assert.notEqual(page.url(), during));
  await ready(page);
  assert.doesNotMatch(await main.innerText(), /no quorum then/);
  await page.goto(during.replace("overview", "timeline"));
  await follow(events.locator(".event", { hasText: "had no quorum" }), "Compare");
  await shows(card(page, "What changed"), "Nothing differs");
  await page.evaluate((at) => location.assign(`#/overview?at=${at}`), earlier);
  await shows(page.locator("h1"), "The group was healthy");
  await page.evaluate((at) => location.assign(`#/overview?at=${at}`), inside);
  await shows(page.locator("h1"), "The group was unhealthy");
};

/** @param {TestContext} context */
const restartAlone = async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(1);
  // The last write is well before the outage.
  await setTimeout(2 * BLUR_MS);
  const beforeMs = Date.now();
  group.signal("member-1", "SIGKILL");
  await setTimeout(OUTAGE_MS);
  group.restart(1);
  const told = await eventually(async () => (await outages(group))[0] ?? assert.fail("no outage"));
  assert.ok(told.at_ms >= beforeMs - BLUR_MS && told.until_ms >= beforeMs + OUTAGE_MS);
};

/** @param {TestContext} context */
const loseOne = async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(3);
  const away = (Number((await group.json("status")).leader) % 3) + 1;
  group.signal(`member-${away}`, "SIGSTOP");
  await setTimeout(OUTAGE_MS);
  group.signal(`member-${away}`, "SIGCONT");
  await eventually(() => group.run(`member transfer-leader --to ${away}`));
  await group.run("settings set settle_ms=300");
  await eventually(async () => assert.match(JSON.stringify(await notable(group)), /settle_ms/));
  assert.deepEqual(await outages(group), []);
};

// They mostly wait.
describe("outages", { concurrency: 2 }, () => {
  test("suspended followers make one, and no worker is replaced", (it) => loseTwo(it, "SIGSTOP"));
  test("a killed leader and follower make one too", (it) => loseTwo(it, "SIGKILL"));
  test("an idle group of one knows since when it was down", restartAlone);
  test("a member that was away alone tells of none when it leads", loseOne);
});
