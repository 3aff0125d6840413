// Members and demo workers of the program that LAB_QUORATE names, on free loopback ports.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { eventually } from "./wait.js";

const PROGRAM = process.env.LAB_QUORATE ?? assert.fail("LAB_QUORATE must name the program");
const PORTS = /** @type {const} */ (["client", "peer", "http", "etcd"]);
const LISTEN = PORTS.map((port) => `--${port}-listen=127.0.0.1:0`);

export class Group {
  folder = mkdtempSync(join(tmpdir(), "quorate-page-"));
  /** For commands; nothing of the developer's own group. @type {Record<string, string>} */
  env = {};
  /** @type {Map<string, import("node:child_process").ChildProcess>} */
  #processes = new Map();

  /** @type {(size: number, ...flags: string[]) => Promise<void>} */
  start = async (size, ...flags) => {
    const members = Array.from({ length: size }, (_, index) => index + 1);
    for (const member of members) this.#serve(member, ...LISTEN, ...flags);
    const ports = await eventually(() => members.map((member) => this.ports(member)));
    this.env.QUORATE_COORDINATORS = ports.map((it) => it.client).join();
    await this.run(
      "member bootstrap",
      ...ports.map((it, index) => `${index + 1}=${it.peer},${it.client}`),
    );
    await eventually(() => this.run("status"));
  };

  /** After a kill, on the ports that it had. @param {number} member */
  restart = (member) => {
    const ports = this.ports(member);
    this.#serve(member, ...PORTS.map((port) => `--${port}-listen=${ports[port]}`));
  };

  /** @type {(member: number, ...flags: string[]) => void} */
  #serve = (member, ...flags) => {
    const data = join(this.folder, String(member));
    const own = [`--member=${member}`, `--data-dir=${data}`, `--port-file=${data}.json`];
    this.#spawn(`member-${member}`, ["serve", "--stop-with-stdin", ...own, ...flags]);
  };

  /** @type {(member: number) => Record<"client" | "peer" | "http" | "etcd", string>} */
  ports = (member) => JSON.parse(readFileSync(join(this.folder, `${member}.json`), "utf8"));

  url = (member = 1) => `http://${this.ports(member).http}/ui/`;

  /** What a command prints. @type {(words: string, ...verbatim: string[]) => Promise<string>} */
  run = async (words, ...verbatim) => {
    const all = [...words.split(" "), ...verbatim];
    return (await promisify(execFile)(PROGRAM, all, { env: this.env })).stdout;
  };

  /** @param {string} words */
  json = async (words) => JSON.parse(await this.run(`${words} -o json --text-ids`));

  /** @type {(role: string, name: string, ...flags: string[]) => void} */
  worker = (role, name, ...flags) =>
    this.#spawn(name, ["worker", `--role=${role}`, `--name=${name}`, ...flags]);

  /** With two shards. @type {(id: bigint, name: string, size: number) => Promise<void>} */
  collection = async (id, name, size) => {
    const channels = [`dml_0_${id}v0`, `dml_1_${id}v1`];
    const segments = Array.from({ length: size }, (_, index) => ({
      segment_id: `${id + BigInt(index + 2)}`,
      partition_id: `${id}`,
      channel: channels[index % 2],
      rows: 1000,
      bytes: 2 ** 29,
    }));
    const partitions = [{ partition_id: `${id}`, name: "_default" }];
    const collections = [{ collection_id: `${id}`, name, partitions, channels, segments }];
    const file = join(this.folder, "catalog.json");
    writeFileSync(file, JSON.stringify({ collections }));
    await this.run("collection put --no-wait --file", file);
    await this.run(`channel add --collection ${id}`, ...channels);
  };

  /** One character is one byte. @type {(key: string, value: string) => Promise<void>} */
  put = (key, value) => this.kv("put", { key: btoa(key), value: btoa(value) });

  /** @type {(call: string, request: Record<string, string>) => Promise<void>} */
  kv = (call, request) => this.etcd(`kv/${call}`, request);

  /** @type {(call: string, request: Record<string, string>) => Promise<void>} */
  etcd = async (call, request) => {
    const body = JSON.stringify(request);
    const answer = await fetch(`http://${this.ports(1).etcd}/v3/${call}`, {
      method: "POST",
      body,
    });
    assert.ok(answer.ok, await answer.text());
  };

  /** @type {(name: string, signal: NodeJS.Signals) => void} */
  signal = (name, signal) => assert.ok(this.#processes.get(name)?.kill(signal), `no ${name}`);

  stop = async () => {
    await Promise.all(
      [...this.#processes.values()].map((it) => it.kill("SIGKILL") && once(it, "exit")),
    );
    rmSync(this.folder, { recursive: true });
  };

  /** @type {(name: string, words: string[]) => void} */
  #spawn = (name, words) => {
    const child = spawn(PROGRAM, words, { env: this.env, stdio: ["pipe", "ignore", "pipe"] });
    let tail = "";
    child.stderr.on("data", (text) => {
      tail = `${tail}${text}`.slice(-2000);
    });
    child.on("close", (code) => code && console.error(`${name} exited with ${code}:\n${tail}`));
    this.#processes.set(name, child);
  };
}
