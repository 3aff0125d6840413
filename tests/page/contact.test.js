// An open page while members fail, how often it asks, and logging in.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, test } from "node:test";
import { card, closeTabs, FAR_HOST, follow, go, launch, open, shows } from "./harness/browser.js";
import { flaws } from "./harness/flaws.js";
import { Group } from "./harness/group.js";
import { eventually } from "./harness/wait.js";

const browser = await launch();
afterEach(() => closeTabs(browser));
after(() => browser.close());

test("a failover, a lost quorum and a lost member show without a reload", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(3);
  const leader = Number((await group.json("status")).leader);
  const [own, other] = [1, 2, 3].filter((member) => member !== leader);
  const page = await open(browser, group.url(own));
  const main = page.locator("main");
  await shows(main, "The group is healthy", `Member ${leader} leads`);

  group.signal(`member-${leader}`, "SIGKILL");
  await page.getByText(new RegExp(`Member [${own}${other}] leads in term \\d+ ·`)).waitFor();
  await shows(main, "with warnings", "Remedy:", `Member ${leader} unreachable`, "Mean disk sync");

  group.signal(`member-${other}`, "SIGSTOP");
  await shows(main, "No quorum.", "may be out of date", "The group is unhealthy");
  group.signal(`member-${other}`, "SIGCONT");
  await shows(page.getByRole("status"), "Live");

  group.signal(`member-${own}`, "SIGKILL");
  await shows(main, "Out of reach.", "What you see is from", "Health is unknown");
  await shows(card(page, "Members"), "As of");
  assert.deepEqual(await flaws(page), []);
});

test("a follower pages through a large node, and shows postponed moves", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(2);
  await group.run("settings set settle_ms=300");
  group.worker("query", "query-1", "--memory=4096GiB", "--load-ms-per-gib=0");
  await eventually(() => group.run("node describe query-1"));
  const leader = Number((await group.json("status")).leader);
  await group.collection(1n, "large", 5200);
  await group.run("collection load large --wait 30s");
  const page = await open(browser, `${group.url(3 - leader)}#/map?node=1&page=4800`);
  const cells = card(page, "Details").locator(".cell");
  await eventually(async () => assert.equal(await cells.count(), 300));
  await follow(page, "Next page");
  await eventually(async () => assert.equal(await cells.count(), 102));

  await group.run("node drain query-1 --force");
  await go(page, "map");
  await shows(card(page, "Waiting"), "The balance checker", "drain");
  group.signal(`member-${leader}`, "SIGKILL");
  await shows(card(page, "Waiting"), "the leader cannot be asked");
});

test("an empty group says so, and only the open view of a visible tab polls", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(1);
  const hidden = await open(browser, `${group.url()}#/map`);
  await shows(hidden.locator("h1"), "There are no nodes");
  // A headless browser never hides a tab.
  await hidden.evaluate(() => void Object.defineProperty(document, "hidden", { value: true }));
  const page = await open(browser, `${group.url()}#/map`);
  const begin = performance.now();
  await go(page, "keys");
  await shows(page.locator("h1"), "The store has no keys");
  /** @type {string[]} */
  const calls = [];
  for (const tab of [page, hidden])
    tab.on("request", (it) => calls.push(it.url().replace(/.*\//, "")));
  await eventually(() => assert.ok(calls.filter((it) => it === "ListKeys").length >= 2));
  assert.ok(performance.now() - begin >= 4000);
  assert.deepEqual(
    new Set(calls),
    new Set(["GetStatus", "GetTimeline", "DescribeKeySpace", "ListKeys"]),
  );
});

test("a wrong token is refused, and a right one shows what its role may see", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(1, "--auth-require-login");
  const [admin, reader] = [join(group.folder, "admin"), join(group.folder, "reader")];
  await group.run("user add anna --role administer --token-out", admin);
  group.env.QUORATE_TOKEN_FILE = admin;
  await group.run("user add rita --role read --token-out", reader);
  group.worker("query", "query-1");
  const page = await open(browser, `${group.url()}#/map`);
  /** @param {string} token */
  const logIn = async (token) => {
    await page.getByLabel("Token").fill(token);
    await page.keyboard.press("Enter");
  };

  assert.doesNotMatch(await page.locator("main").innerText(), /--token-file/);
  await logIn(`rita.${"0".repeat(64)}`);
  await shows(page.getByRole("alert"), "Token refused");
  assert.deepEqual(await flaws(page), []);
  await logIn(readFileSync(admin, "utf8"));
  await follow(page, "query-1");
  await shows(page.locator("body"), "anna (administer)", "Show forecast");
  await page.getByRole("button", { name: "Log out" }).click();
  await logIn(readFileSync(reader, "utf8"));
  await shows(page.locator("body"), "rita (read)", "needs the role operate");

  await group.run("user remove rita");
  await shows(page.getByRole("alert"), "Token refused");
  assert.equal(await page.getByText("query-1").count(), 0);
  await eventually(async () => {
    const refused = (await group.run("events")).match(/.*CallRefused.*/g)?.join("\n") ?? "";
    assert.match(refused, /wrong/);
    assert.doesNotMatch(refused, /GetCaller.*needs a token/);
  });
});

test("without a quorum, an unknown token leaves the form, and a known one works", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await group.start(2, "--auth-require-login");
  const { token } = await group.json("user add anna --role administer");
  const page = await open(browser, group.url(1));
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await shows(page.locator("body"), "anna (administer)");
  group.signal("member-2", "SIGKILL");
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByLabel("Token").fill(`anna.${"0".repeat(64)}`);
  await page.keyboard.press("Enter");
  await shows(page.getByRole("alert"), "cannot be checked now");
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await shows(page.locator("body"), "anna (administer)");
});

test("a role that is too low is refused, and not shown as an outage", async (context) => {
  const group = new Group();
  context.after(group.stop);
  const admin = join(group.folder, "admin");
  await group.start(1, "--auth-require-login");
  await group.run("user add anna --role administer --token-out", admin);
  group.env.QUORATE_TOKEN_FILE = admin;
  const page = await open(browser, group.url());
  for (const role of ["keys", "metrics", "route"]) {
    await page
      .getByLabel("Token")
      .fill((await group.json(`user add ${role} --role ${role}`)).token);
    await page.keyboard.press("Enter");
    await shows(page.locator("main"), "Not allowed", "needs the role read");
    assert.doesNotMatch(await page.locator("body").innerText(), /Out of reach|keeps trying/);
    await Promise.all([page.waitForRequest(/GetStatus/), page.getByText("Try again").click()]);
    await page.getByText("Log in with another token").click();
  }
});

/** Returns the token of its administrator. @type {(group: Group, ...flags: string[]) => Promise<string>} */
const startWithLogin = async (group, ...flags) => {
  await group.start(1, "--auth-require-login", ...flags);
  return (await group.json("user add anna --role administer")).token;
};

/** With `--insecure`, so that commands need no TLS. @type {(group: Group) => Promise<string[]>} */
const tlsFlags = async (group) => {
  const certs = join(group.folder, "certs");
  await group.run("cert init --dir", certs);
  await group.run("cert member --host 127.0.0.1 --dir", certs);
  const files = { ca: "ca.pem", cert: "member.pem", key: "member.key" };
  const named = Object.entries(files).map(([flag, file]) => `--tls-${flag}=${join(certs, file)}`);
  return [...named, "--insecure"];
};

test("no token is asked for or sent where it would travel in the clear", async (context) => {
  const group = new Group();
  context.after(group.stop);
  const token = await startWithLogin(group);
  const page = await open(browser, group.url().replace("127.0.0.1", FAR_HOST));
  assert.equal(await page.getByLabel("Token").count(), 0);
  await shows(page.locator("main"), "would travel unencrypted");
  assert.deepEqual(await flaws(page), []);

  await page.evaluate((it) => sessionStorage.setItem("quorate-token", it), token);
  const [call] = await Promise.all([page.waitForRequest(/GetCaller/), page.reload()]);
  assert.equal(await call.headerValue("authorization"), null);
});

test("with TLS, http:// leads to the same view and its login under https://", async (context) => {
  const group = new Group();
  context.after(group.stop);
  const token = await startWithLogin(group, ...(await tlsFlags(group)));
  const plain = `${group.url().replace("127.0.0.1", FAR_HOST)}#/keys`;
  const page = await open(browser, plain, { ignoreHTTPSErrors: true });
  assert.equal(page.url(), plain.replace("http:", "https:"));
  await page.getByLabel("Token").fill(token);
  await page.keyboard.press("Enter");
  await shows(page.locator("body"), "anna (administer)", "The store has no keys");
});

test("no token is asked for where only a certificate would help", async (context) => {
  const group = new Group();
  context.after(group.stop);
  await startWithLogin(group, ...(await tlsFlags(group)), "--tls-require-client-cert");
  const page = await open(browser, group.url().replace("http:", "https:"), {
    ignoreHTTPSErrors: true,
  });
  await shows(page.locator("main"), "show a certificate");
  assert.equal(await page.getByLabel("Token").count(), 0);
});
