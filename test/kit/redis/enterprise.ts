// A stand-in for Azure Managed Redis and Redis Cloud: real Redis shards that forbid INFO in scripts,
// behind proxies that answer INFO, CONFIG and CLUSTER, and move their clients without closing them.

import { setTimeout as sleep } from "node:timers/promises";

import type { Deployment } from "../deployment/deployment.ts";
import type { Transform } from "../network/proxied-connection.ts";
import { encodeCommand, respDecoder, seamlessRedirect } from "../network/resp.ts";
import type { TcpProxy } from "../network/tcp-proxy.ts";
import { eventually } from "../time/eventually.ts";
import type { RedisServer } from "./start-redis.ts";

const SLOT_COUNT = 16_384;

/** An ACL cannot forbid a command in scripts alone, so INFO becomes a name for BGSAVE. */
const CONFIG = {
  "rename-command INFO": "REALINFO",
  "rename-command BGSAVE": "INFO",
  "hash-max-listpack-value": "64",
};

interface Shard {
  primary: RedisServer;
  standby: RedisServer;
  readonly proxies: TcpProxy[];
}

/** One way to the database, with a proxy for each shard. */
interface Endpoint {
  readonly url: string;
  /** Delays all further commands until the returned function is called. */
  hold(): Promise<() => void>;
}

export class EnterpriseRedis {
  /** The fields of INFO that a test can change. An undefined one is omitted. */
  readonly info: Record<string, string | undefined> = {
    redis_version: "7.4.3",
    maxmemory_policy: "noeviction",
    aof_enabled: "0",
    role: "master",
    connected_slaves: "1",
    slave0: "ip=0.0.0.0,port=0,state=online,offset=0,lag=0",
    repl_backlog_active: "1",
  };
  /** Set to make each proxy report only the memory of its own shard, after this many ms. */
  shardDelaysMs: readonly number[] | undefined;
  readonly #deployment: Deployment;
  readonly #shards: Shard[] = [];
  readonly #endpoints: Endpoint[] = [];

  private constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  /** More than one shard gives the OSS cluster policy. */
  static async start(deployment: Deployment, shards = 1): Promise<EnterpriseRedis> {
    const service = new EnterpriseRedis(deployment);
    while (service.#shards.length < shards) {
      const primary = await deployment.startRedis({ config: CONFIG });
      const standby = await deployment.startRedis({ config: CONFIG });
      // The driver's ready check would send INFO.
      for (const { admin } of [primary, standby]) admin.options.enableReadyCheck = false;
      service.#shards.push({ primary, standby, proxies: [] });
    }
    return service;
  }

  get primaries(): readonly RedisServer[] {
    return this.#shards.map(({ primary }) => primary);
  }

  /** The number of connections that clients have opened so far. */
  get acceptedCount(): number {
    const proxies = this.#shards.flatMap((shard) => shard.proxies);
    return proxies.reduce((sum, proxy) => sum + proxy.acceptedCount, 0);
  }

  /** The memory of the shards, doubled for their Redis replicas. */
  async usedBytes(primaries = this.primaries): Promise<number> {
    const infos = await Promise.all(primaries.map((each) => realInfo(each, "memory")));
    return infos.reduce((sum, info) => sum + 2 * Number(/used_memory:(\d+)/.exec(info)?.[1]), 0);
  }

  async endpoint(): Promise<Endpoint> {
    const ports: number[] = [];
    let held: Promise<unknown> = Promise.resolve();
    for (const [shard, { primary, proxies }] of this.#shards.entries()) {
      const transform: Transform = (link) => {
        const next = seamlessRedirect()(link);
        let sent = Promise.resolve();
        const fromClient = respDecoder(({ bytes, strings }) => {
          sent = sent.then(async () => {
            const words = await this.#replace(strings, ports, shard).catch(() => ["UNAVAILABLE"]);
            await held;
            next.fromClient(words === undefined ? bytes : encodeCommand(words));
          });
        });
        return { ...next, fromClient };
      };
      const proxy = await this.#deployment.startProxy(primary, { transform });
      proxies.push(proxy);
      ports.push(proxy.port);
    }
    async function hold(): Promise<() => void> {
      let release: () => void;
      held = Promise.all([held, new Promise<void>((resolve) => (release = resolve))]);
      // Commands that have passed reach their shard meanwhile.
      await sleep(50);
      return () => {
        release();
      };
    }
    const url = `redis${ports.length > 1 ? "+cluster" : ""}://127.0.0.1:${String(ports[0])}`;
    this.#endpoints.push({ url, hold });
    return { url, hold };
  }

  /** Brings the standby nodes up to date. The next failover loses every later write. */
  async replicate(): Promise<void> {
    await Promise.all(this.#shards.map(({ primary, standby }) => copy(primary, standby)));
  }

  /** Moves all clients to the standby nodes, or gives those nodes' data to the same processes. */
  async failOver(to: "another process" | "the same process"): Promise<void> {
    const releases = await Promise.all(this.#endpoints.map((each) => each.hold()));
    for (const shard of this.#shards) {
      const { primary, standby, proxies } = shard;
      if (to === "the same process") await copy(standby, primary);
      else {
        Object.assign(shard, { primary: standby, standby: primary });
        for (const proxy of proxies) proxy.redirect(standby.port);
      }
    }
    for (const release of releases) release();
  }

  /** Returns a command whose reply is the proxy's own, or undefined to forward the command. */
  async #replace(
    [name = ""]: readonly string[],
    ports: readonly number[],
    shard: number,
  ): Promise<readonly string[] | undefined> {
    switch (name.toUpperCase()) {
      case "INFO": {
        const reported = this.shardDelaysMs && this.primaries.slice(shard, shard + 1);
        if (reported !== undefined) await sleep(this.shardDelaysMs?.[shard], 0, { ref: false });
        const fields: typeof this.info = {
          used_memory: String(await this.usedBytes(reported)),
          ...this.info,
        };
        const lines = Object.entries(fields).filter(([, value]) => value !== undefined);
        return ["ECHO", lines.map((line) => `${line.join(":")}\r\n`).join("")];
      }
      case "CONFIG":
        return ["EVAL", "return { err = 'ERR Unsupported CONFIG parameter' }", "0"];
      case "WAIT":
        // The placeholder replica acknowledges everything.
        return ["EVAL", "return 1", "0"];
      case "CLUSTER": {
        const size = SLOT_COUNT / ports.length;
        const slots = ports.map(
          (port, at) =>
            `{ ${Math.round(at * size)}, ${Math.round((at + 1) * size) - 1}, { '127.0.0.1', ${port} } }`,
        );
        return ["EVAL", `return { ${slots.join()} }`, "0"];
      }
      default:
        return undefined;
    }
  }
}

async function realInfo({ admin }: RedisServer, section: string): Promise<string> {
  return String(await admin.call("REALINFO", section));
}

/** Makes `to` a Redis replica until it has the data of `from`, and then promotes it. */
async function copy(from: RedisServer, to: RedisServer): Promise<void> {
  const mark = String(process.hrtime.bigint());
  await from.admin.set("copied", mark);
  await to.admin.replicaof("127.0.0.1", from.port);
  await eventually(async () => (await to.admin.get("copied")) === mark);
  await to.admin.replicaof("NO", "ONE");
}
