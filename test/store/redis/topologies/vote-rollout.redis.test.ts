// The rolling restarts of docs/operations/voters.md that turn the vote on and off, under traffic.

import { setTimeout as sleep } from "node:timers/promises";

import { inspectVoters } from "#server/store/redis/doctor/voters.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { describe, expect, it } from "vitest";

import { productionDeployment as deployment } from "../../../kit/deployment/vitest.ts";
import { rewriteCommands } from "../../../kit/network/resp.ts";
import { print } from "../../../kit/process/print.ts";
import { CollectedLog } from "../../../kit/telemetry/collected-log.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import {
  BOUND_MS,
  ONLY_SUCCESSES,
  startInstance,
  startTraffic,
  startVoters,
  statedBoundMs,
  type Variables,
  voting,
  WINDOW_MS,
} from "./voter-processes.ts";

type Fleet = Awaited<ReturnType<typeof startVoters>>;

/** The declaration gives the bound to each instance that does not rely on votes. */
function declared(): Variables {
  return { COATCHECK_REDIS_REPLICAS: "1" };
}

function named(name: number): Variables {
  return { ...declared(), COATCHECK_VOTER: String(name) };
}

function relying(name: number): Variables {
  return { ...declared(), ...voting(name) };
}

/** Waits until the doctor's check `voters` has a level, or is absent. */
async function untilVotersCheck({ old }: Fleet, level: "ok" | "absent"): Promise<void> {
  const keys = createKeySpace(deployment.namespace);
  await eventually(
    async () => ((await inspectVoters(old.admin, keys, {}))[0]?.level ?? "absent") === level,
    { intervalMs: 250 },
  );
}

/** Restarts one instance at a time. Each must state the bound once it serves again. */
async function roll({ voters }: Fleet, variablesOf: (name: number) => Variables): Promise<void> {
  for (const [name, voter] of voters.entries()) {
    await voter.restart(variablesOf(name));
    await voter.untilReady();
    expect(await statedBoundMs(deployment.sdk(voter))).toBe(BOUND_MS);
  }
}

/** Starts three instances, and requires every request to succeed until `change` has finished. */
async function expectNoFailure(
  variablesOf: (name: number) => Variables,
  change: (fleet: Fleet) => Promise<void>,
): Promise<void> {
  const fleet = await startVoters(variablesOf);
  await untilVotersCheck(fleet, variablesOf === declared ? "absent" : "ok");
  const traffic = await startTraffic(fleet);

  await change(fleet);

  const counts = await traffic.stop();
  print(JSON.stringify({ counts }));
  expect(Object.keys(counts).sort()).toEqual(ONLY_SUCCESSES);
}

describe("no login, page or logout fails during the rolling restart that", () => {
  it("names the voters", async () => {
    await expectNoFailure(declared, async (fleet) => {
      await roll(fleet, named);
      await untilVotersCheck(fleet, "ok");
    });
  });

  it("makes the instances rely on votes", async () => {
    await expectNoFailure(named, async (fleet) => {
      await roll(fleet, relying);
      // An instance that still relied on the declared replica would stop within the window.
      await fleet.next.kill();
      await sleep(WINDOW_MS + 1_000);
      for (const voter of fleet.voters) {
        expect(await statedBoundMs(deployment.sdk(voter))).toBe(BOUND_MS);
      }
    });
  });

  it("gives a voter an empty disk, and stops the next one once it is ready (P-146)", async () => {
    await expectNoFailure(voting, async ({ voters: [first, second] }) => {
      await first.restart({ ...voting(0), COATCHECK_JOURNAL_DIR: deployment.folder() });
      await first.untilReady();
      await second.stop();
      await sleep(2 * WINDOW_MS);
    });
  });

  it("makes the instances rely on the replica again", async () => {
    await expectNoFailure(relying, (fleet) => roll(fleet, named));
  });

  it("removes the voters' names", async () => {
    await expectNoFailure(named, async (fleet) => {
      await roll(fleet, declared);
      // The check disappears once the last vote is older than the window.
      await untilVotersCheck(fleet, "absent");
    });
  });
});

it.each([
  ["start-before-stop", [[0], [1], [2]]],
  ["blue/green", [[0, 1, 2]]],
])("completes a %s rollout to empty disks (P-146)", async (_, batches) => {
  const fleet = await startVoters();
  await untilVotersCheck(fleet, "ok");
  const successors = [];

  for (const names of batches) {
    for (const name of names) successors.push(await startInstance(fleet.old.url, voting(name)));
    for (const successor of successors) await successor.untilReady();
    await Promise.all(
      fleet.voters.filter((_, name) => names.includes(name)).map(({ stop }) => stop()),
    );
  }

  await sleep(WINDOW_MS);
  await untilVotersCheck(fleet, "ok");
  for (const successor of successors) {
    await successor.untilReady();
    expect(await statedBoundMs(deployment.sdk(successor))).toBe(BOUND_MS);
  }
});

it("makes a voter with an empty disk ready if it cannot take its name over (P-146)", async () => {
  const fleet = await startVoters(named);
  const [first, second] = fleet.voters;
  await untilVotersCheck(fleet, "ok");
  await second.stop();

  await first.restart({ ...named(0), COATCHECK_JOURNAL_DIR: deployment.folder() });

  await expect(first.untilReady()).resolves.toBe(true);
});

it("does not take an election during a check of the endpoint for a replaced primary", async () => {
  // Each read finds a later election, as when the first one falls between the reads of a check.
  let reads = 0;
  const transform = rewriteCommands((words) =>
    words[0]?.toUpperCase() === "HGET" && words[2] === "elected"
      ? ["ECHO", JSON.stringify({ generation: String(++reads) })]
      : words,
  );
  const { redisUrl: url } = await deployment.startProxy(await deployment.startRedis(), {
    transform,
  });
  const log = new CollectedLog();

  await deployment.startAuthority({
    redis: { url, log, voter: 0, journalPath: deployment.folder() },
  });
  // A check reads through a new connection and the instance's two, so the first one has ended.
  await eventually(() => reads > 3);

  expect(log.entries.filter(({ message }) => message.includes("replaced primary"))).toEqual([]);
});
