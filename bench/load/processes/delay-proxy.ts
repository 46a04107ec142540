// A TCP proxy that holds every response for a time that is more precise than Node's timers.

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

import { serveCalls } from "./serve-calls.ts";

/** A sleep blocks the process, so it must be short, or further responses would be noticed late. */
const SLEEP_MAX_MS = 0.1;
const NEVER_NOTIFIED = new Int32Array(new SharedArrayBuffer(4));

const held: { readonly dueMs: number; readonly release: () => void }[] = [];
const usedPorts = new Set<number>();
let holdMs = 0;

function hold(release: () => void): void {
  if (held.push({ dueMs: performance.now() + holdMs, release }) === 1) setImmediate(releaseDue);
}

function releaseDue(): void {
  const leftMs = (held[0]?.dueMs ?? 0) - performance.now();
  if (leftMs > 0) Atomics.wait(NEVER_NOTIFIED, 0, 0, Math.min(leftMs, SLEEP_MAX_MS));
  while ((held[0]?.dueMs ?? Infinity) <= performance.now()) held.shift()?.release();
  if (held.length > 0) setImmediate(releaseDue);
}

function relay(client: Socket, port: number): void {
  usedPorts.add(port);
  const server = connect({ host: "127.0.0.1", port, noDelay: true });
  client.pipe(server);
  client.on("error", () => server.destroy());
  server.on("error", () => client.destroy());
  server.on("data", (chunk) => {
    hold(() => client.write(chunk));
  });
  server.on("end", () => {
    hold(() => client.end());
  });
}

const calls = {
  /** Returns a port that leads to `port`. */
  async listen(port: number): Promise<number> {
    const proxy = createServer({ noDelay: true }, (client) => {
      relay(client, port);
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    return (proxy.address() as AddressInfo).port;
  },
  setHold(ms: number): void {
    holdMs = ms;
  },
  isUsed: (port: number): boolean => usedPorts.has(port),
};
export type DelayProxy = typeof calls;
serveCalls(calls);
