// Many watchers in one process, each with connections of its own: SDKs, or bare streams.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";

import type { SessionClient } from "@coatcheck/client";

import { sharedMs } from "../../../test/kit/services/service-fleet.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { paced, runConcurrently } from "../../runner/concurrency.ts";
import type { SeededSession } from "../../runner/seed.ts";
import { accepts, fillCache, openSdk } from "../sdk.ts";
import { openEchoStream, openStream } from "../streams.ts";
import { serveCalls } from "./serve-calls.ts";

/** The number of clients that cache a session. Every client receives its revocation. */
const CACHING_CLIENTS = 10;
/** The parts in which the SDKs are checked, so that a check does not delay their Syncs. */
const SLICES = 10;
const POLLING = { intervalMs: 100, timeoutMs: 240_000 };

/** The arrival times of one revocation, on the clock that all processes share. */
interface Arrivals {
  readonly session: SeededSession;
  readonly receivers: Set<number>;
  firstMs: number;
  lastMs: number;
}

const [address = "", kind] = process.argv.slice(2);
const sdks: SessionClient[] = [];
const expected = new Map<string, Arrivals>();
const completions = new EventEmitter();
let watcherCount = 0;
let cachingClients = new Set<SessionClient>();

function recordArrival(watcher: number, arrivals: Arrivals | undefined): void {
  assert(
    arrivals && !arrivals.receivers.has(watcher),
    "A watcher received an unexpected revocation",
  );
  arrivals.receivers.add(watcher);
  if (arrivals.receivers.size === 1) arrivals.firstMs = sharedMs();
  if (arrivals.receivers.size < watcherCount) return;
  arrivals.lastMs = sharedMs();
  completions.emit(arrivals.session.sessionId);
}

async function addSdk(): Promise<void> {
  const watcher = watcherCount++;
  const sdk = await openSdk(address);
  sdks.push(sdk);
  sdk.onRevoked(({ target }) => {
    const arrivals = target.kind === "session" ? expected.get(target.sessionId) : undefined;
    if (arrivals && cachingClients.has(sdk)) {
      const { session } = arrivals;
      assert(!accepts(sdk.peek(session.token), session), "A revoked session is still accepted");
    }
    recordArrival(watcher, arrivals);
  });
}

async function addStream(): Promise<void> {
  const watcher = watcherCount++;
  await openStream(address, (message) => {
    // Raw streams receive one revocation at a time.
    const [next] = expected.values();
    recordArrival(watcher, next && message.includes(next.session.sessionId) ? next : undefined);
  });
  if (kind === "echoing") await openEchoStream(address);
}

const calls = {
  /** Adds watchers up to the given total, a few at a time to avoid a connection storm. */
  async growTo(count: number) {
    await runConcurrently(
      { count: count - watcherCount, width: 20 },
      kind === "sdk" ? addSdk : addStream,
    );
    cachingClients = new Set(
      sdks.filter((_sdk, index) => index % Math.ceil(watcherCount / CACHING_CLIENTS) === 0),
    );
    await calls.untilStreaming();
  },
  /** Closes the SDKs beyond the given total. */
  async shrinkTo(count: number) {
    for (const sdk of sdks.splice(count)) await sdk.close();
    watcherCount = sdks.length;
  },
  /** Caches the sessions in some of the clients. */
  async cacheSessions(sessions: readonly SeededSession[]) {
    for (const sdk of cachingClients) await fillCache(sdk, sessions);
  },
  /** Registers the expected revocations. An unexpected revocation ends the process. */
  expect(sessions: readonly SeededSession[]) {
    expected.clear();
    for (const session of sessions) {
      expected.set(session.sessionId, { session, receivers: new Set(), firstMs: NaN, lastMs: NaN });
    }
  },
  /** Waits for every expected revocation, and returns its first and last arrival times. */
  async arrivals() {
    for (const [sessionId, { receivers }] of expected) {
      if (receivers.size < watcherCount) await once(completions, sessionId);
    }
    return [...expected.values()].map(({ firstMs, lastMs }) => ({ firstMs, lastMs }));
  },
  /** Waits until each SDK has a stream and a valid lease. */
  async untilStreaming() {
    for (const sdk of sdks) {
      await eventually(() => {
        const { state, isStreaming } = sdk.status();
        return isStreaming && state === "fresh";
      }, POLLING);
    }
  },
  /** Checks every SDK once a second. Returns how often one was not fresh, and the checks made. */
  async checkFreshness(seconds: number) {
    const counts = { checks: 0, notFresh: 0 };
    await paced({ count: seconds * SLICES, perSecond: SLICES }, async (step) => {
      for (let index = step % SLICES; index < sdks.length; index += SLICES) {
        counts.checks += 1;
        if (sdks[index]?.status().state !== "fresh") counts.notFresh += 1;
      }
      await Promise.resolve();
    });
    return counts;
  },
  /** Sums the counters of all SDKs. */
  counters() {
    const sums = { syncs: 0, syncFailures: 0, streamsOpened: 0, resets: 0 };
    for (const sdk of sdks) {
      const { counters } = sdk.status();
      sums.syncs += counters.syncs;
      sums.syncFailures += counters.syncFailures;
      sums.streamsOpened += counters.streamsOpened;
      for (const count of Object.values(counters.resets)) sums.resets += count;
    }
    return sums;
  },
};
export type Watchers = typeof calls;
serveCalls(calls);
