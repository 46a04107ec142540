// A service with default options that follows many sessions, and also serves users' requests.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { createSessionClient, type Validation } from "@coatcheck/client";

import { runConcurrently } from "../../runner/concurrency.ts";
import { TENANT } from "../../runner/seed.ts";
import { serveCalls } from "./serve-calls.ts";

const [target = ""] = process.argv.slice(2);
const sdk = createSessionClient({
  target,
  tenantId: TENANT,
  clientName: "following-service",
  credentials: "plaintext",
});
await sdk.ready();

const allAborted = Promise.withResolvers<{ atMs: number; cpuUs: number }>();
const streams = { opened: 0, closed: 0 };
const requests = { failed: 0, failedAfterRecovery: 0, fetched: 0, hasRecovered: false };
/** The latest cause of an abort other than a revocation. */
let otherReason = "";
let baseline = readCounters();

function readCounters() {
  const { misses, unavailable } = sdk.status().counters;
  const { user, system } = process.cpuUsage();
  return { misses, unavailable, cpuUs: user + system };
}

function onAbort(this: AbortSignal): void {
  const reason = this.reason as Validation;
  if (reason.kind !== "invalid" || reason.outcome !== "revoked")
    otherReason = JSON.stringify(reason);
  streams.closed += 1;
  if (streams.closed === streams.opened)
    allAborted.resolve({ atMs: Date.now(), cpuUs: readCounters().cpuUs - baseline.cpuUs });
}

async function serve(token: string | undefined): Promise<void> {
  const isAfterRecovery = requests.hasRecovered;
  const result = await sdk.validate(token);
  if (result.kind !== "valid") {
    requests.failed += 1;
    if (isAfterRecovery) requests.failedAfterRecovery += 1;
  } else if (result.source === "authority") {
    requests.fetched += 1;
    requests.hasRecovered = true;
  }
}

/** Returns the number of the followers' calls that have succeeded since the baseline. */
function countRechecks(): number {
  const { counters, inFlight } = sdk.status();
  const failed = counters.unavailable - baseline.unavailable;
  return counters.misses - baseline.misses - failed - inFlight - requests.fetched;
}

const calls = {
  /** Admits and follows each token, as an adapter does. The measurement starts afterwards. */
  async follow(tokens: readonly string[]) {
    await runConcurrently({ count: tokens.length, width: 128 }, async (index) => {
      assert.notEqual((await sdk.validate(tokens[index], { touch: false })).kind, "invalid");
      sdk.follow(tokens[index]).signal.addEventListener("abort", onAbort);
      streams.opened += 1;
    });
    do await sleep(1_000);
    while (sdk.status().inFlight > 0);
    assert.equal(
      sdk.status().followers,
      tokens.length,
      `Not every session is followed: ${otherReason}`,
    );
    baseline = readCounters();
  },
  async untilAllAborted() {
    const last = await allAborted.promise;
    assert.equal(otherReason, "", `A follower did not report the revocation: ${otherReason}`);
    return { ...last, calls: readCounters().misses - baseline.misses };
  },
  /** Validates one token after the other at a fixed rate, until the process ends. */
  startRequests(tokens: readonly string[], perSecond: number) {
    const startMs = performance.now();
    let started = 0;
    setInterval(() => {
      for (; started < ((performance.now() - startMs) * perSecond) / 1000; started += 1)
        serve(tokens[started % tokens.length]).catch(assert.ifError);
    }, 5);
  },
  read: () => ({ ...requests, closed: streams.closed, rechecks: countRechecks() }),
};
export type FollowingService = typeof calls;
serveCalls(calls);
