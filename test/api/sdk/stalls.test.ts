// Blocks the event loop of the SDK and its authority at a seeded point of a start-up, a reset or a
// reconnection. The assertions are about outcomes, so a busy machine only adds further stalls.

import { setImmediate, setTimeout as sleep } from "node:timers/promises";

import { systemRandomness } from "#client/base/random.ts";
import { partitionOf } from "#server/session/partition.ts";
import { createMemoryStore, type MemoryStore } from "#server/store/memory/memory-store.ts";
import type { SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import { Deployment } from "../../kit/deployment/deployment.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { SEED } from "../../kit/random/seed.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** How often each scenario runs, each time with other stalls. */
const ROUNDS = repetitions(12);

/** The shortest staleness bound. A Sync's deadline is then 200 ms. */
const L_MS = 500;
const TIMING = { maxStalenessMs: L_MS, deadlineMs: L_MS / 2 };

/** A stall outlasts a Sync's deadline, and sometimes a lease. */
const STALL_MS = { min: 200, max: 600 };
/** The most event loop turns between the start of a moment and its stall. */
const TURNS_MAX = 12;

/**
 * How long a follower may take to end, counted in timers. The SDK's timers share the event loop, so
 * a slow machine cannot use up this allowance. They need at most 3.5 s.
 */
const PATIENCE = { ticks: 240, tickMs: 25 };

/** Of the calls to the client's `target`, only Syncs contain this id. */
const INSTANCE_ID = "stalled-instance";

type Moment = "start-up" | "a reset" | "a reconnection";

interface Login {
  readonly token: string;
  /** All sessions have one subject, and therefore share a partition. */
  readonly partition: number;
  readonly willBeRevoked: boolean;
  /** When the authority had acknowledged the revocation. */
  revokedAtMs: number;
}

const SCENARIOS = Array.from({ length: ROUNDS }, (_, round) =>
  (["an outage", "no outage"] as const).flatMap((sequel) =>
    (["start-up", "a reset", "a reconnection"] as const).map(
      (moment) => [moment, sequel, round + 1] as const,
    ),
  ),
)
  .flat()
  .map((scenario, index) => [...scenario, SEED + index] as const);

it.concurrent.for(SCENARIOS)(
  "ends revoked sessions and keeps live ones after a stall at %s and %s (round %i, seed %i)",
  { timeout: 120_000 },
  async ([moment, sequel, , seed], { onTestFinished }) => {
    const deployment = new Deployment();
    onTestFinished(() => deployment.stop());
    const random = seededRandom(seed);
    const hasOutage = sequel === "an outage";
    // Without an outage no follower may give up, however busy the machine is.
    const system = await start(deployment, seededRandom(~seed), hasOutage ? 1_000 : 120_000);
    const { client, calls, stream, logIn, revoke, wrongResults } = system;

    if (moment !== "start-up") {
      await client.ready();
      await eventually(() => client.status().isStreaming);
    }
    // The outage starts with the Syncs, so that none of them ends the state that the stall leaves.
    if (hasOutage) calls.stall("server-to-client", INSTANCE_ID);
    const early = await logIn();
    const followers = early.map((login) => ({ login, signal: client.follow(login.token).signal }));
    const partition = early[0]?.partition ?? 0;
    const hasPassed = begin(moment, system, partition);
    await Promise.all([revoke(early), stall(random)]);
    await eventually(hasPassed);

    const late = await logIn();
    for (const login of late) followers.push({ login, signal: await followCached(client, login) });
    if (hasOutage && moment !== "a reconnection") {
      expect(client.status().partitions[partition]).toMatchObject({ leaseAgeMs: undefined });
    }
    if (hasOutage) for (const link of [calls, stream]) link.cut();
    await revoke(late);
    const mustEnd = followers.filter(({ login }) => hasOutage || login.willBeRevoked);
    // After the bound, no cache may accept the revoked sessions. Timers can fire slightly early.
    await Promise.all([untilAborted(mustEnd.map(({ signal }) => signal)), sleep(1.1 * L_MS)]);

    expect(mustEnd.filter(({ signal }) => !signal.aborted).length, "open connections").toBe(0);
    for (const link of [calls, stream]) link.heal();
    for (const { login, signal } of followers) {
      const expected = login.willBeRevoked ? "revoked" : "valid";
      const outcome = await eventually(async () => {
        const result = await validationOutcome(client, login.token);
        return result !== "unavailable" && result;
      });
      expect(outcome).toBe(expected);
      expect(hasOutage ? [expected, "unavailable"] : [expected]).toContain(stateOf(signal));
    }
    expect(wrongResults).toEqual([]);
  },
);

/** Starts an authority, and a client that validates every session throughout the test. */
async function start(deployment: Deployment, random: () => number, followUnprovenMaxMs: number) {
  const stores: MemoryStore[] = [];
  const authority = await deployment.startAuthority({
    maxStalenessMs: L_MS,
    createStore: (options) => {
      const store = createMemoryStore(options);
      stores.push(store);
      return store;
    },
  });
  const calls = await deployment.startProxy(authority);
  const stream = await deployment.startProxy(authority);
  const client = deployment.sdk(calls, {
    ...TIMING,
    followUnprovenMaxMs,
    watchTarget: stream.address,
    instanceId: INSTANCE_ID,
    // Limits the backoff to 500 ms.
    randomness: { ...systemRandomness, fraction: () => random() / 4 },
  });
  const logins: Login[] = [];
  const wrongResults: string[] = [];

  async function check({ token, willBeRevoked, revokedAtMs }: Login): Promise<void> {
    const isPastBound = performance.now() > revokedAtMs + L_MS;
    const { kind } = await client.validate(token);
    if (kind === "valid" && isPastBound) wrongResults.push("a revoked session was accepted");
    if (kind === "invalid" && !willBeRevoked) wrongResults.push("a live session was refused");
  }
  const stop = new AbortController();
  const traffic = (async () => {
    while (!stop.signal.aborted) await Promise.all([...logins.map(check), sleep(L_MS / 10)]);
  })();
  deployment.defer(async () => {
    stop.abort();
    await traffic;
  });

  /** Creates a session that stays live and one that `revoke` revokes. */
  async function logIn(): Promise<Login[]> {
    const created = await Promise.all(
      [false, true].map(async (willBeRevoked) => {
        const { token, session } = await authority.api.create();
        const partition = partitionOf(session?.sessionId ?? "");
        return { token, partition, willBeRevoked, revokedAtMs: Infinity };
      }),
    );
    logins.push(...created);
    return created;
  }

  async function revoke(some: readonly Login[]): Promise<void> {
    for (const login of some.filter(({ willBeRevoked }) => willBeRevoked)) {
      await authority.api.revoke({ target: { $case: "token", value: login.token } });
      login.revokedAtMs = performance.now();
    }
  }

  return { client, calls, stream, stores, logIn, revoke, wrongResults };
}

/** Starts the moment, and returns a check that the client has passed it. */
function begin(
  moment: Moment,
  { client, calls, stream, stores }: Awaited<ReturnType<typeof start>>,
  partition: number,
): () => boolean {
  const { partitions, counters } = client.status();
  const { streamsOpened } = counters;
  switch (moment) {
    case "start-up":
      // The first `follow` has started the client.
      return () => client.status().partitions.every(({ applied }) => applied !== undefined);
    case "a reset":
      // The stream reports the new generation with its first event, which is the next revocation.
      for (const { control } of stores) control.openGeneration(partition, { lostEvents: 0 });
      return () =>
        client.status().partitions[partition]?.applied?.generation !==
        partitions[partition]?.applied?.generation;
    case "a reconnection":
      for (const link of [calls, stream]) link.resetAll();
      return () => client.status().counters.streamsOpened > streamsOpened;
  }
}

/** Blocks the event loop without using the CPU, a few turns from now. */
async function stall(random: () => number): Promise<void> {
  const turns = Math.floor(random() * (TURNS_MAX + 1));
  const stallMs = STALL_MS.min + random() * (STALL_MS.max - STALL_MS.min);
  for (let turn = 0; turn < turns; turn += 1) await setImmediate();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, stallMs);
}

/** Follows a session while it is cached, so that the follower is confirmed on return. */
async function followCached(client: SessionClient, { token }: Login): Promise<AbortSignal> {
  const { signal } = await eventually(() => {
    const cached = client.peek(token);
    return cached?.kind === "valid" && cached.holdsForMs > L_MS / 4 && client.follow(token);
  });
  await setImmediate();
  return signal;
}

async function untilAborted(signals: readonly AbortSignal[]): Promise<void> {
  for (let tick = 0; tick < PATIENCE.ticks && signals.some(({ aborted }) => !aborted); tick += 1) {
    await sleep(PATIENCE.tickMs);
  }
}

/** Returns a follower's state in the terms of `validationOutcome`. */
function stateOf(signal: AbortSignal): string {
  if (!signal.aborted) return "valid";
  const { kind, outcome } = signal.reason as { kind: string; outcome?: string };
  return outcome ?? kind;
}
