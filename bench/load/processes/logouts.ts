// A fleet of SDK clients in which users log in, change their sessions and log out. It records how
// long each cache accepts a session after its revocation was confirmed.

import { randomInt } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { type SessionClient, SessionAuthorityError } from "@coatcheck/client";

import { eventually } from "../../../test/kit/time/eventually.ts";
import { paced, runConcurrently } from "../../runner/concurrency.ts";
import { openSdk } from "../sdk.ts";
import { serveCalls } from "./serve-calls.ts";

/** The default L, plus the 0.1 % that `effectiveWithinMs` allows for clock drift. */
const BOUND_MS = 3_003;
/** The clients that cache each session. */
const HOLDERS = 25;
const CHECK_INTERVAL_MS = 20;
const RETRIES = { intervalMs: 200, timeoutMs: 120_000 };

const [target = "", size, entriesMax] = process.argv.slice(2);
const sdks: SessionClient[] = [];
const counts = {
  logins: 0,
  writes: 0,
  revocations: 0,
  failedCalls: 0,
  /** The cache entries that were valid when their session's revocation was sent. */
  cachedEntries: 0,
  lateAcceptances: 0,
  lastAcceptanceMs: 0,
};

function anySdk(): SessionClient {
  const sdk = sdks[randomInt(sdks.length)];
  if (sdk === undefined) throw new Error("The fleet is empty");
  return sdk;
}

async function retried<Result>(call: (sdk: SessionClient) => Promise<Result>): Promise<Result> {
  return await eventually(async () => {
    try {
      return await call(anySdk());
    } catch (error) {
      if (error instanceof SessionAuthorityError) counts.failedCalls += 1;
      throw error;
    }
  }, RETRIES);
}

async function runLifecycle(index: number): Promise<void> {
  const { token, session } = await retried((sdk) => sdk.create({ subject: `user-${index}` }));
  counts.logins += 1;
  const change = { set: { cart: String(index) }, invalidateCaches: true };
  await retried((sdk) => sdk.update(session.sessionId, change));
  counts.writes += 1;
  const holders = Array.from({ length: HOLDERS }, anySdk);
  await Promise.all(holders.map((sdk) => sdk.validate(token)));
  // From now on, the entries depend on the leases that Syncs renew.
  await sleep(BOUND_MS);
  counts.cachedEntries += holders.filter((sdk) => sdk.peek(token)?.kind === "valid").length;
  await retried((sdk) => sdk.revoke({ token }));
  counts.revocations += 1;
  const revokedAtMs = performance.now();
  // The clock is read before each check, so a stall of this process cannot make a check look late.
  for (let sinceMs = 0; sinceMs < 3 * BOUND_MS; sinceMs = performance.now() - revokedAtMs) {
    const accepting = holders.filter((sdk) => sdk.peek(token)?.kind === "valid").length;
    if (accepting > 0) counts.lastAcceptanceMs = Math.max(counts.lastAcceptanceMs, sinceMs);
    if (sinceMs > BOUND_MS) counts.lateAcceptances += accepting;
    await sleep(accepting > 0 ? CHECK_INTERVAL_MS : 10 * CHECK_INTERVAL_MS);
  }
}

await runConcurrently({ count: Number(size), width: 20 }, async () => {
  sdks.push(await openSdk(target, { deadlineMs: 1_000, cacheEntriesMax: Number(entriesMax) }));
});

const calls = {
  counts: () => counts,
  /** Waits until every client has a stream and a valid lease. */
  async untilFresh() {
    await eventually(
      () => sdks.map((sdk) => sdk.status()).every((it) => it.isStreaming && it.state === "fresh"),
      RETRIES,
    );
  },
};
export type Logouts = typeof calls;
serveCalls(calls);

await paced({ count: Infinity, perSecond: 1 }, runLifecycle);
