import { BATCH_ITEMS } from "#server/cli/load/workloads.ts";

import { mediansOf, type Results } from "../../report/results.ts";

/** The scenarios that the capacity page is made from. */
export const SOURCES = [
  "ghz/calls",
  "sdk/cold-cache",
  "sdk/writes",
  "fleet/fan-out",
  "fleet/sync-load",
  "store/memory",
] as const;

/** The symbols of the page's formulas, each with its unit and meaning. */
export const SYMBOLS = {
  miss: ["µs", "Authority CPU for an SDK's cache miss, alone in its stream message"],
  touch: [
    "µs",
    "Authority CPU for one touch in a report, taken from one item of a batch validation",
  ],
  validate: ["µs", "Authority CPU for a unary validation that records session activity"],
  create: ["µs", "Authority CPU for a unary creation that evicts an older session"],
  revoke: ["µs", "Authority CPU for a unary revocation"],
  update: ["µs", "Authority CPU for an SDK's update of an attribute, at 64 concurrent calls"],
  message: ["µs", "Authority CPU to send one stream message to one of 1,000 services"],
  sync: [
    "µs",
    "Authority CPU for each additional Sync on a stream, including the client's keepalive pings",
  ],
  pulls: [
    "cores",
    "CPU that each instance needs whatever the size of the fleet, mostly to poll the revocation log",
  ],
  redisValidate: ["µs", "Redis CPU for a validation that records session activity"],
  redisCreate: ["µs", "Redis CPU for a creation that evicts an older session"],
  redisRevoke: ["µs", "Redis CPU for a revocation"],
  redisUpdate: [
    "µs",
    "Redis CPU for an update, at 64 concurrent calls and with an append-only file",
  ],
  redisPulls: ["cores", "Redis CPU for one instance's reads of the revocation log"],
  session: ["B", "Redis memory for a session with a device and 200 B of attributes"],
  request: [
    "B",
    "Redis memory for the record that makes a session creation idempotent for ten minutes",
  ],
  audit: ["B", "Redis memory for one audit entry"],
  watcher: [
    "B",
    "Resident memory in an instance for one service's two streams and two connections",
  ],
  entry: ["B", "Heap in a service for one cached session"],
  receive: ["µs", "CPU in a service to receive one stream message"],
} as const;

export type Constants = Readonly<Record<keyof typeof SYMBOLS, number>>;

export function readConstants(results: Results): Constants {
  const calls = mediansOf(results, "ghz/calls");
  const writes = mediansOf(results, "sdk/writes");
  const fanOut = mediansOf(results, "fleet/fan-out");
  const memory = mediansOf(results, "store/memory");
  function idle(quantity: string): number {
    return mediansOf(results, "fleet/sync-load")(`${quantity}: this build`);
  }
  return {
    miss: mediansOf(results, "sdk/cold-cache")("this build: CPU of server"),
    touch: calls("batch: CPU of server") / BATCH_ITEMS,
    validate: calls("validate-uniform: CPU of server"),
    create: calls("create: CPU of server"),
    revoke: calls("revoke: CPU of server"),
    update: writes("update: CPU of server"),
    message: fanOut("SDKs, 1000: CPU of server"),
    // An idle client sends one Sync per second.
    sync: idle("Marginal authority CPU per client and second"),
    pulls: idle("Fixed authority CPU"),
    redisValidate: calls("validate-uniform: CPU of Redis"),
    redisCreate: calls("create: CPU of Redis"),
    redisRevoke: calls("revoke: CPU of Redis"),
    redisUpdate: writes("update: CPU of Redis"),
    redisPulls: idle("Redis CPU with 500 idle clients"),
    session: memory("200 B: session"),
    request: memory("200 B: idempotency records"),
    audit: memory("200 B: audit entries"),
    watcher: idle("Authority resident memory per idle client"),
    entry: mediansOf(results, "sdk/cold-cache")("heap of a cached entry"),
    receive: fanOut("SDKs, 1000: CPU of watchers"),
  };
}
