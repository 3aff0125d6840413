// A Milvus that is played through the etcd port, with values encoded by hand.

import { once } from "node:events";
import { connect } from "node:http2";

export const ROOT = "by-dev/meta";

/** @type {(value: bigint) => string} */
const varint = (value) =>
  value < 128n
    ? String.fromCharCode(Number(value))
    : String.fromCharCode(Number(value % 128n) + 128) + varint(value / 128n);

/** One character is one byte. @type {(fields: Record<number, string | number | bigint>) => string} */
export const message = (fields) =>
  Object.entries(fields)
    .map(([field, value]) =>
      typeof value === "string"
        ? varint(BigInt(field) * 8n + 2n) + varint(BigInt(value.length)) + value
        : varint(BigInt(field) * 8n) + varint(BigInt(value)),
    )
    .join("");

export class Milvus {
  /** By server id, which is also that of the lease. @type {Map<number, () => void>} */
  #hangUps = new Map();

  /** @param {import("./group.js").Group} group */
  constructor(group) {
    this.group = group;
  }

  /** @type {(path: string, value: string, lease?: number) => Promise<void>} */
  put = (path, value, lease = 0) =>
    this.group.kv("put", { key: btoa(`${ROOT}/${path}`), value: btoa(value), lease: `${lease}` });

  /** @type {(id: number, ...names: string[]) => Promise<void>} */
  register = async (id, ...names) => {
    const session = { ServerID: id, Address: `127.0.0.1:${id}`, HostName: "h", Version: "2.3.5" };
    for (const name of names) await this.put(`session/${name}`, JSON.stringify(session), id);
  };

  /** It renews once, and stays connected. @type {(id: number, ...roles: string[]) => Promise<void>} */
  start = async (id, ...roles) => {
    await this.group.etcd("lease/grant", { ID: `${id}`, TTL: "600" });
    await this.register(id, ...roles.map((role) => `${role}-${id}`));
    const connection = connect(`http://${this.group.ports(1).etcd}`);
    this.#hangUps.set(id, () => connection.destroy());
    const stream = connection.request({
      ":method": "POST",
      ":path": "/etcdserverpb.Lease/LeaseKeepAlive",
      "content-type": "application/grpc",
    });
    stream.write(Buffer.from([0, 0, 0, 0, 2, 8, id]));
    await once(stream, "data");
  };

  /** @param {number} id */
  kill = (id) => this.#hangUps.get(id)?.();

  stop = () => [...this.#hangUps.keys()].map(this.kill);
}
