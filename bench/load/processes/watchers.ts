// Many watchers in one process, each with connections of its own: SDKs, or bare streams.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";

import type { SessionClient } from "@coatcheck/client";

import { sharedMs } from "../../../test/kit/services/service-fleet.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { inLanes } from "../../runner/concurrency.js";
import type { Seeded } from "../../runner/seed.js";
import { accepts, fill, openSdk } from "../sdk.js";
import { openStream } from "../streams.js";
import { answerCalls } from "./answer-calls.js";

/** The number of clients that cache a session. Every client receives its revocation. */
const HOLDERS = 10;
const PATIENCE = { intervalMs: 100, timeoutMs: 240_000 };

/** The arrival times of one revocation, on the clock that all processes share. */
interface Arrivals {
  readonly session: Seeded;
  readonly heard: Set<number>;
  firstMs: number;
  lastMs: number;
}

const [address = "", kind] = process.argv.slice(2);
const sdks: SessionClient[] = [];
const awaited = new Map<string, Arrivals>();
const complete = new EventEmitter();
let size = 0;
let holders = new Set<SessionClient>();

function note(watcher: number, arrivals: Arrivals | undefined): void {
  assert(arrivals && !arrivals.heard.has(watcher), "A watcher received an unexpected revocation");
  arrivals.heard.add(watcher);
  if (arrivals.heard.size === 1) arrivals.firstMs = sharedMs();
  if (arrivals.heard.size < size) return;
  arrivals.lastMs = sharedMs();
  complete.emit(arrivals.session.sessionId);
}

async function addSdk(): Promise<void> {
  const watcher = size++;
  const sdk = await openSdk(address);
  sdks.push(sdk);
  sdk.onRevoked(({ target }) => {
    const arrivals = target.kind === "session" ? awaited.get(target.sessionId) : undefined;
    if (arrivals && holders.has(sdk)) {
      const { session } = arrivals;
      assert(!accepts(sdk.peek(session.token), session), "A revoked session is still accepted");
    }
    note(watcher, arrivals);
  });
}

async function addStream(): Promise<void> {
  const watcher = size++;
  await openStream(address, (message) => {
    // Raw streams receive one revocation at a time.
    const [next] = awaited.values();
    note(watcher, next && message.includes(next.session.sessionId) ? next : undefined);
  });
}

const calls = {
  /** Adds watchers up to the given total, a few at a time to avoid a connection storm. */
  async growTo(count: number) {
    await inLanes({ count: count - size, width: 20 }, kind === "sdk" ? addSdk : addStream);
    holders = new Set(sdks.filter((_sdk, index) => index % Math.ceil(size / HOLDERS) === 0));
    await calls.steady();
  },
  /** Caches the sessions in some of the clients. */
  async hold(sessions: readonly Seeded[]) {
    for (const sdk of holders) await fill(sdk, sessions);
  },
  /** Registers the expected revocations. An unexpected revocation ends the process. */
  expect(sessions: readonly Seeded[]) {
    awaited.clear();
    for (const session of sessions) {
      awaited.set(session.sessionId, { session, heard: new Set(), firstMs: NaN, lastMs: NaN });
    }
  },
  /** Waits for every expected revocation, and returns its first and last arrival times. */
  async arrivals() {
    for (const [sessionId, { heard }] of awaited) {
      if (heard.size < size) await once(complete, sessionId);
    }
    return [...awaited.values()].map(({ firstMs, lastMs }) => ({ firstMs, lastMs }));
  },
  /** Waits until each SDK has a stream and a valid lease. */
  async steady() {
    for (const sdk of sdks) {
      await eventually(() => {
        const { state, isStreaming } = sdk.status();
        return isStreaming && state === "fresh";
      }, PATIENCE);
    }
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
answerCalls(calls);
