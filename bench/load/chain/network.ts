// Adds the same delay to each round trip to Redis and to an authority, and measures that delay.

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { promisify } from "node:util";

import { timeEach } from "../../runner/concurrency.ts";
import type { Bench } from "../../runner/scenario.ts";
import { median } from "../../runner/statistics.ts";
import type { DelayProxy } from "../processes/delay-proxy.ts";
import { startRemote } from "../remote.ts";

/** Returns the times of `count` round trips on a new connection to a port, in ms. */
type Probe = (port: number, count: number) => Promise<number[]>;

export interface Network {
  readonly pid: number;
  /** Replaces the port at the end of `address` with one that delays the responses. */
  route(name: string, address: string, probe: Probe): Promise<string>;
  /** Sets the delay, including the proxy's own. Throws if no peer has used one of the routes. */
  calibrate(delayMs: number): Promise<void>;
  /** Returns the median time that each route adds to a round trip, in ms. */
  measure(): Promise<Record<string, number>>;
}

export async function startNetwork(bench: Bench): Promise<Network> {
  const proxy = await startRemote<DelayProxy>(bench, "delay-proxy");
  const routes: { name: string; port: number; proxyPort: number; probe: Probe }[] = [];
  const pings = bench.quick ? 5 : 100;
  async function measure(): Promise<Record<string, number>> {
    const addedMs: Record<string, number> = {};
    for (const { name, port, proxyPort, probe } of routes)
      addedMs[name] = median(await probe(proxyPort, pings)) - median(await probe(port, pings));
    return addedMs;
  }
  return {
    pid: proxy.child.pid,
    measure,
    async route(name, address, probe) {
      const port = Number(/:(\d+)$/.exec(address)?.[1]);
      const proxyPort = await proxy.call("listen", port);
      routes.push({ name, port, proxyPort, probe });
      return address.replace(/\d+$/, String(proxyPort));
    },
    async calibrate(delayMs) {
      for (const { name, port } of routes)
        assert(await proxy.call("isUsed", port), `The route "${name}" bypasses the proxy`);
      await proxy.call("setHold", delayMs);
      const overheadMs = median(Object.values(await measure())) - delayMs;
      await proxy.call("setHold", delayMs - overheadMs);
    },
  };
}

/** A Redis that needs a password responds with an error, which takes the same round trip. */
export async function pingRedis(port: number, count: number): Promise<number[]> {
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  try {
    return await timeEach(count, () => {
      socket.write("PING\r\n");
      return once(socket, "data");
    });
  } finally {
    socket.destroy();
  }
}

/** Sends HTTP/2 pings as the caller `login`. `directory` has the files of `coatcheck init`. */
export function authorityProbe(directory: string): Probe {
  return async (port, count) => {
    const session = connectHttp2(`https://127.0.0.1:${port}`, {
      ca: readFileSync(`${directory}/certificates/ca.pem`),
      cert: readFileSync(`${directory}/certificates/login.pem`),
      key: readFileSync(`${directory}/secrets/login.key`),
    });
    try {
      await once(session, "remoteSettings");
      const ping = promisify<number>((done) => session.ping(done));
      return await timeEach(count, () => ping());
    } finally {
      session.destroy();
    }
  };
}
