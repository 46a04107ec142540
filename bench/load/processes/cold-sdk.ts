// Services with empty caches. They measure the time and the memory needed to fill a cache.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import type { SessionClient } from "@coatcheck/client";

import { heapBytes } from "../../../test/kit/process/heap-bytes.ts";
import { runConcurrently, timeEach } from "../../runner/concurrency.ts";
import { seedSessions } from "../../runner/seed.ts";
import { echoClient } from "../echo-client.ts";
import { accepts, fillCache, openSdk } from "../sdk.ts";
import { serveCalls } from "./serve-calls.ts";

const [address = "", size, echoAddress = address] = process.argv.slice(2);
const sessions = await seedSessions(address, Number(size));
const echo = echoClient(echoAddress, sessions[0] ?? assert.fail());
let sdks: SessionClient[] = [];

async function miss(sdk: SessionClient, index: number): Promise<void> {
  const session = sessions[index] ?? assert.fail();
  const result = await sdk.validate(session.token);
  assert(accepts(result, session), "A validation did not return the expected session");
  assert(
    result.kind === "valid" && result.source === "authority",
    "A validation was a cache hit, but the cache should have been empty",
  );
}

async function newSingleClient(): Promise<SessionClient> {
  await calls.replaceClients({ clients: 1 });
  return sdks[0] ?? assert.fail();
}

const calls = {
  /** Replaces the clients with new ones, which are connected and have nothing cached. */
  async replaceClients({ clients, ...options }: { clients: number; batching?: boolean }) {
    await Promise.all(sdks.map((sdk) => sdk.close()));
    sdks = await Promise.all(Array.from({ length: clients }, () => openSdk(address, options)));
    await Promise.all(sdks.map((sdk) => sdk.list("nobody")));
  },
  /** One client after the other validates every session, `width` at a time. */
  async validateInTurn(width: number) {
    for (const sdk of sdks)
      await runConcurrently({ count: sessions.length, width }, (i) => miss(sdk, i));
    return { count: sdks.length * sessions.length };
  },
  /** All clients validate the same range of sessions, each with one request in flight. */
  async validateTogether({ from, count }: { from: number; count: number }) {
    await Promise.all(
      sdks.map((sdk) => runConcurrently({ count, width: 1 }, (i) => miss(sdk, from + i))),
    );
    return { count: sdks.length * count };
  },
  echo: (width: number) => echo({ count: sessions.length, width }),
  async timeMisses(count: number) {
    const sdk = await newSingleClient();
    return await timeEach(count, (index) => miss(sdk, index));
  },
  async timeCreations(count: number) {
    const sdk = await newSingleClient();
    return await timeEach(count, () => sdk.create({ subject: randomUUID() }));
  },
  /** Returns the heap size in bytes of a cache entry, and of the session object within it. */
  async measureEntryBytes() {
    const sdk = await newSingleClient();
    const emptyBytes = await heapBytes();
    await fillCache(sdk, sessions);
    const sessionObjects = sessions.map(({ token }) => {
      const result = sdk.peek(token);
      return result?.kind === "valid" && result.session;
    });
    const fullBytes = await heapBytes();
    await newSingleClient();
    const retainedBytes = await heapBytes();
    return {
      entry: (fullBytes - emptyBytes) / sessionObjects.length,
      session: (retainedBytes - emptyBytes) / sessionObjects.length,
    };
  },
};
export type ColdSdk = typeof calls;
serveCalls(calls);
