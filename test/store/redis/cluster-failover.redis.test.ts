// Redis only: cluster failovers and slot migrations while sessions are created and revoked (F-20).

import { systemClock } from "#server/base/clock.ts";
import type { Revision } from "#server/session/revision.ts";
import type { Redis } from "ioredis";
import { afterEach, beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import { SlotMigration } from "../../kit/redis/slot-migration.ts";
import type { RedisCluster } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { World } from "../contract/world.ts";
import { startHarness } from "./fixtures.ts";
import { SessionLoad } from "./session-load.ts";

/** A partition on the first node, which has a replica. Partitions are in slot order. */
const REPLACED = 0;
/** A partition on the last node. */
const OTHER = 15;

describe("a cluster under load", () => {
  let cluster: RedisCluster;
  let replica: Redis;
  let harness: RedisHarness;
  let world: World;
  let load: SessionLoad;
  let other: SessionLoad;

  beforeEach(async () => {
    cluster = await deployment.startRedis({ topology: "cluster" });
    replica = (await cluster.addReplica()).admin;
    harness = await startHarness(cluster.url, {
      adminUrl: cluster.servers[0].url,
      clock: systemClock,
      commandTimeoutMs: 1_000,
    });
    world = await eventually(async () => await World.join(harness));
    load = SessionLoad.start(world, { partition: REPLACED });
    other = SessionLoad.start(world, { partition: OTHER, workers: 1 });
    await load.revokeMore();
    await other.revokeMore();
  });

  afterEach(async () => {
    await Promise.all([load.stop(), other.stop()]);
  });

  async function headOf(partition: number): Promise<Revision> {
    return (await harness.store.log.pull(partition, undefined, 1)).head;
  }

  /** Returns the distinct states of the sessions whose revocation is in the log. */
  async function revokedStates({ generation }: Revision): Promise<ReadonlySet<unknown>> {
    const ids: string[] = [];
    for (let from = { partition: REPLACED, generation, sequence: 0 }; ;) {
      const { events, through } = await harness.store.log.pull(REPLACED, from, 1_000);
      if (events.length === 0) break;
      for (const { kind, target } of events) {
        if (kind === "revoked" && target.kind === "session") ids.push(target.sessionId);
      }
      from = through;
    }
    expect(new Set(ids).size).toBe(ids.length);
    return new Set(
      await Promise.all(ids.map(async (sessionId) => await world.state({ sessionId }))),
    );
  }

  /** Waits for a new generation and for more load in it, and then stops the load. */
  async function finishAfter(before: Revision): Promise<void> {
    await eventually(async () => (await headOf(REPLACED)).generation > before.generation);
    await load.revokeMore();
    await other.revokeMore();
    await Promise.all([load.stop(), other.stop()]);
  }

  it("loses no revocation if an up-to-date replica takes over", async () => {
    const [before, elsewhere] = [await headOf(REPLACED), await headOf(OTHER)];

    await replica.call("CLUSTER", "FAILOVER");
    await finishAfter(before);

    expect([...load.violations, ...other.violations]).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(await load.liveOutcomes()).toEqual(new Set(["valid"]));
    expect(load.lost).toEqual([]);
    expect(other.lost).toEqual([]);
    expect((await headOf(OTHER)).generation).toBe(elsewhere.generation);
  });

  it("loses no revocation if a lagging replica is forced to take over", async () => {
    const [before, elsewhere] = [await headOf(REPLACED), await headOf(OTHER)];

    // Replication now fails to authenticate, because the primary has no password.
    await replica.config("SET", "masterauth", "wrong");
    await replica.call("CLIENT", "KILL", "TYPE", "master");
    await load.revokeMore();
    await replica.call("CLUSTER", "FAILOVER", "FORCE");
    await finishAfter(before);

    expect([...load.violations, ...other.violations]).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(harness.store.health().eventsLost).toBeGreaterThan(0);
    expect(other.lost).toEqual([]);
    expect((await headOf(OTHER)).generation).toBe(elsewhere.generation);
  });

  it("loses nothing and applies nothing partially during a slot migration", async () => {
    const [before, elsewhere] = [await headOf(REPLACED), await headOf(OTHER)];
    const move = await SlotMigration.of(cluster, harness.keys.head(REPLACED));

    // Every revocation writes to this key after it appends its event.
    await move.begin((name) => name.endsWith(":x"));
    await other.revokeMore();
    await move.finish();
    await finishAfter(before);

    expect([...load.violations, ...other.violations]).toEqual([]);
    expect(await load.endedOutcomes()).not.toContain("valid");
    expect(await load.liveOutcomes()).toEqual(new Set(["valid"]));
    expect([...load.lost, ...other.lost]).toEqual([]);
    expect(await revokedStates(before)).toEqual(new Set(["revoked"]));
    expect((await headOf(OTHER)).generation).toBe(elsewhere.generation);
  });
});
