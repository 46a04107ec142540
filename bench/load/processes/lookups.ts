// A service that looks up the same sessions in several ways and checks each result.

import assert from "node:assert/strict";
import { createHash, hash } from "node:crypto";

import { runConcurrently } from "../../runner/concurrency.ts";
import { seedSessions, TENANT } from "../../runner/seed.ts";
import { accepts, fillCache, openSdk, repeatCached } from "../sdk.ts";
import { serveCalls } from "./serve-calls.ts";

type Lookup = (index: number) => Promise<string>;
type OtherLibraries = Record<"ioredis" | "nodeRedis" | "jose", Lookup> & {
  nodeRedisMisses(): number;
};

const [address = "", redisUrl = "", size] = process.argv.slice(2);
const sessions = await seedSessions(address, Number(size));
const sdk = await openSdk(address);
await fillCache(sdk, sessions);
const byDigest = new Map(sessions.map((session) => [hash("sha256", session.token), session]));

const { openLookUps } = (await import(import.meta.resolve("../../compare/lookups.mjs"))) as {
  openLookUps: (url: string, records: readonly object[]) => Promise<OtherLibraries>;
};
const libraries = await openLookUps(
  redisUrl,
  sessions.map(({ token, ...ids }) => ({
    token,
    session: { ...ids, tenantId: TENANT, clientId: "web", device: "phone", locale: "en" },
  })),
);

// Each pass has a loop of its own: a shared one would add its calls to both sides of a ratio.
const PASSES = {
  "SHA-256 + Map.get"() {
    for (const each of sessions) assert(byDigest.get(hash("sha256", each.token)) === each);
  },
  "createHash + Map.get"() {
    for (const each of sessions) {
      assert(byDigest.get(createHash("sha256").update(each.token).digest("hex")) === each);
    }
  },
  peek() {
    for (const each of sessions) assert(accepts(sdk.peek(each.token), each));
  },
  async validate() {
    for (const each of sessions) assert(accepts(await sdk.validate(each.token), each));
  },
  async "node-redis cache"() {
    let index = 0;
    for (const { subject } of sessions) assert((await libraries.nodeRedis(index++)) === subject);
  },
  "ioredis GET + PEXPIRE": () => lookUpConcurrently(libraries.ioredis),
  "jose EdDSA": () => lookUpConcurrently(libraries.jose),
};

async function lookUpConcurrently(lookUp: Lookup): Promise<void> {
  await runConcurrently({ count: sessions.length, width: 300 }, async (index) => {
    assert((await lookUp(index)) === sessions[index]?.subject);
  });
}

const calls = {
  async run(method: keyof typeof PASSES, ms: number) {
    const { passes, seconds } = await repeatCached(sdk, () => PASSES[method](), ms);
    assert(
      libraries.nodeRedisMisses() === 0,
      "node-redis had a cache miss, but every lookup should be a hit",
    );
    return { count: passes * sessions.length, seconds };
  },
};
export type Lookups = typeof calls;
serveCalls(calls);
