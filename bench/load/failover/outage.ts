import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import { createSessionClient } from "@coatcheck/client";

import type { Bench } from "../../runner/scenario.ts";
import { SentinelSetup } from "./sentinel-setup.ts";

/** Each client starts a login at this interval, whether or not its earlier ones have ended. */
export const LOGIN_INTERVAL_MS = 25;

/** An outage is over once this many logins in a row have succeeded, two in each partition. */
export const SUCCESSES = 2 * PARTITION_COUNT;

/** Each split election costs the Sentinels a minute. */
const OUTAGE_MS_MAX = 300_000;

const TENANT = "acme";

/** The times from the kill of a primary, in ms. */
export interface Outage {
  /** Until a Sentinel names another primary. No client can follow earlier. */
  readonly sentinel: number;
  readonly ioredis: number;
  readonly coatcheck: number;
}

type Login = (number: number) => Promise<unknown>;

/** Kills the primary of `init --sentinel` in each round, under the logins of two clients. */
export async function measureOutages(bench: Bench, rounds: number): Promise<readonly Outage[]> {
  const setup = await SentinelSetup.start(bench);
  const redis = setup.connectToPrimary();
  function set(number: number): Promise<unknown> {
    return redis.set(`plain:${number}`, "session", "EX", 3_600);
  }
  await setup.untilHealthy(redis);
  const create = connectSdk(bench, setup);
  const outages: Outage[] = [];
  while (outages.length < rounds) {
    bench.progress(`killed primary ${outages.length + 1} of ${rounds}`);
    await setup.untilHealthy(redis);
    await Promise.all([set, create].map(untilLogins));
    // The kill must not be in phase with the periodic checks of the Sentinels or the instances.
    await sleep(1_000 * Math.random());
    const [port = 0] = await setup.namedPorts();
    const killedAtMs = performance.now();
    await setup.kill(port);
    const endsMs = await Promise.all([
      untilReplaced(setup, port),
      ...[set, create].map(untilLogins),
    ]);
    const [sentinel = NaN, ioredis = NaN, coatcheck = NaN] = endsMs.map((ms) => ms - killedAtMs);
    outages.push({ sentinel, ioredis, coatcheck });
    await setup.restart(port);
  }
  return outages;
}

/** Returns the time by which the last failure has ended, and a later login has succeeded. */
async function untilLogins(login: Login): Promise<number> {
  const logins: { atMs: number; state: "running" | "succeeded" | "failed" }[] = [];
  for (;;) {
    const later = logins.slice(logins.findLastIndex(({ state }) => state === "failed") + 1);
    const succeeded = later.slice(0, SUCCESSES).filter(({ state }) => state === "succeeded");
    if (succeeded.length === SUCCESSES) {
      const failedMs = logins.flatMap(({ state, atMs }) => (state === "failed" ? [atMs] : []));
      return Math.max(Math.min(...succeeded.map(({ atMs }) => atMs)), ...failedMs);
    }
    assert(logins.length * LOGIN_INTERVAL_MS < OUTAGE_MS_MAX, "The logins keep failing");
    const number = logins.push({ atMs: NaN, state: "running" }) - 1;
    login(number).then(
      () => (logins[number] = { atMs: performance.now(), state: "succeeded" }),
      () => (logins[number] = { atMs: performance.now(), state: "failed" }),
    );
    await sleep(LOGIN_INTERVAL_MS);
  }
}

async function untilReplaced(setup: SentinelSetup, port: number): Promise<number> {
  while ((await setup.namedPorts()).every((named) => named === port)) {
    await sleep(LOGIN_INTERVAL_MS);
  }
  return performance.now();
}

/** The logins go to the partitions in turn, because each partition has its own election. */
function connectSdk(bench: Bench, setup: SentinelSetup): Login {
  const sessions = createSessionClient({
    target: setup.variable("COATCHECK_TARGET"),
    tenantId: TENANT,
    clientName: "login",
    credentials: {
      rootCertificatesFile: setup.variable("COATCHECK_CA"),
      certificateChainFile: setup.variable("COATCHECK_CERT"),
      privateKeyFile: setup.variable("COATCHECK_CERT_KEY"),
    },
  });
  bench.defer(() => sessions.close());
  let user = 0;
  return (number) => {
    do user += 1;
    while (subjectPartition(TENANT, `user-${user}`) !== number % PARTITION_COUNT);
    return sessions.create({ subject: `user-${user}` });
  };
}
