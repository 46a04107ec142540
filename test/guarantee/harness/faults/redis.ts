import { cpSync, mkdirSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { HASH_TAGS } from "#server/store/redis/scripts/keys.ts";

import { pick } from "../../../kit/random/seeded-random.ts";
import type { RedisServer } from "../../../kit/redis/start-redis.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { L_MS, MAX_LAG_MS, type SystemUnderTest } from "../deployment/deployment.ts";
import { isStopped, trackLostEvents } from "./effects.ts";
import type { ActiveFault, Fault } from "./fault.ts";

const REPEAT_MS = 100;
/** The time for a setting to take effect. */
const SETTLED_MS = 500;
/** The age of the data that is restored, in ms. */
const BACKUP_AGE_MS = 1_500;
/** The new primary's replication lag. It is long enough to include some revocations. */
const LAG_MS = 1_000;
/** The fraction of `maxmemory` at which the store rejects new sessions. */
const FULL_FRACTION = 0.85;

function hitPrimary({ redis }: SystemUnderTest): ActiveFault["hits"] {
  return [{ name: "the Redis primary", pid: redis.primary.pid }];
}

/** Repeats a command until the fault ends. A reply of 0 means that it had no effect. */
function repeatCommand(system: SystemUnderTest, send: () => Promise<unknown>): ActiveFault {
  const stop = new AbortController();
  let effectiveCount = 0;
  const loop = (async () => {
    while (!stop.signal.aborted) {
      if ((await send()) !== 0) effectiveCount += 1;
      await sleep(REPEAT_MS);
    }
  })();
  return {
    hits: hitPrimary(system),
    hasHit: () => effectiveCount > 1,
    end: async () => {
      stop.abort();
      await loop;
    },
  };
}

/** Kills the primary, lets `change` alter its files, and restarts it when the fault ends. */
async function killPrimary(
  system: SystemUnderTest,
  change: (server: RedisServer) => void = () => undefined,
): Promise<ActiveFault> {
  const hits = hitPrimary(system);
  const { primary } = system.redis;
  await primary.kill();
  change(primary);
  return {
    hits,
    hasHit: () => primary.hasEnded,
    end: async () => {
      await primary.start();
    },
  };
}

/** Like `killPrimary`, but takes effect only if the authority detects lost revocations. */
async function killAndLose(
  system: SystemUnderTest,
  change: (server: RedisServer) => void = () => undefined,
): Promise<ActiveFault> {
  const hasHit = await trackLostEvents(system.authorities);
  return { ...(await killPrimary(system, change)), hasHit };
}

/**
 * Restores the primary from its snapshot as an operator would: starts it without the append-only
 * file, and then rewrites that file.
 */
async function startFromSnapshot({ redis: { primary, admin } }: SystemUnderTest): Promise<void> {
  await primary.start({ appendonly: "no" });
  await admin.config("SET", "appendonly", "yes");
  await eventually(async () => {
    const state = await admin.info("persistence");
    return ["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"].every((line) =>
      state.includes(line),
    );
  });
}

export const REDIS_FAULTS = [
  {
    name: "Redis frozen",
    rows: "J-08, J-25",
    begin: (system) => {
      const { primary } = system.redis;
      primary.pause();
      return {
        hits: hitPrimary(system),
        hasHit: () => isStopped(primary.pid),
        end: () => {
          primary.resume();
        },
      };
    },
  },
  {
    name: "Redis killed, and back with its file",
    rows: "F-18, J-05",
    // With `appendfsync everysec`, a busy disk may not have the latest writes.
    loses: "writes",
    begin: async (system) => await killPrimary(system),
  },
  {
    name: "Redis killed that waits for its disk",
    rows: "F-18, J-05",
    begin: async (system) => {
      await system.redis.admin.config("SET", "appendfsync", "always");
      await sleep(SETTLED_MS);
      return await killPrimary(system);
    },
  },
  {
    name: "Redis killed, and back with a snapshot of before",
    rows: "F-18, F-23",
    loses: "writes",
    begin: async (system) => {
      await system.redis.admin.save();
      await sleep(BACKUP_AGE_MS);
      return {
        ...(await killAndLose(system)),
        end: async () => {
          await startFromSnapshot(system);
        },
      };
    },
  },
  {
    name: "Redis killed, and back with an older file",
    rows: "F-23",
    loses: "writes",
    begin: async (system) => {
      const { folder } = system.redis.primary;
      const older = `${folder}-older`;
      cpSync(folder, older, { recursive: true });
      await sleep(BACKUP_AGE_MS);
      return await killAndLose(system, () => {
        rmSync(folder, { recursive: true });
        cpSync(older, folder, { recursive: true });
        rmSync(older, { recursive: true });
      });
    },
  },
  {
    name: "Redis killed, and back empty",
    rows: "F-18",
    loses: "sessions",
    begin: async (system) =>
      await killAndLose(system, ({ folder }) => {
        rmSync(folder, { recursive: true });
        mkdirSync(folder);
      }),
  },
  {
    name: "everything flushed",
    rows: "F-23",
    loses: "sessions",
    begin: async (system) => {
      const hasHit = await trackLostEvents(system.authorities);
      await system.redis.admin.flushall();
      return { hits: hitPrimary(system), hasHit, end: () => undefined };
    },
  },
  {
    name: "a failover to a replica that lags",
    rows: "F-19, J-06, J-07",
    loses: "unreplicated",
    begin: async (system) => {
      const hits = hitPrimary(system);
      const hasHit = await trackLostEvents(system.authorities);
      await system.redis.failOverLosingWrites(async () => {
        await sleep(LAG_MS);
      });
      return {
        hits,
        hasHit,
        end: async () => {
          system.redis.redirectEndpoint();
          await system.redis.restartOldPrimary();
        },
      };
    },
  },
  {
    name: "a primary replaced that one authority still asks",
    rows: "F-19, J-07",
    loses: "unreplicated",
    lastsMs: MAX_LAG_MS + 4 * L_MS,
    begin: async (system, random) => {
      const hits = hitPrimary(system);
      const hasHit = await trackLostEvents(system.authorities);
      const { redis } = system;
      const { admin, primary } = redis;
      const { redisLink } = pick(random, system.authorities);
      // Until MAX_LAG_MS has passed, the old primary assumes that its replicas are only slow.
      await admin.config("SET", "min-replicas-to-write", 0);
      const writesRefused = sleep(MAX_LAG_MS).then(
        async () => await admin.config("SET", "min-replicas-to-write", 1),
      );
      await redis.promoteReplica();
      redisLink.redirect(primary.port);
      return {
        hits,
        hasHit,
        end: async () => {
          await writesRefused;
          redis.redirectEndpoint();
          redisLink.redirect(Number(new URL(redis.url).port));
          await redis.demoteOldPrimary();
        },
      };
    },
  },
  {
    name: "the replicas of Redis frozen",
    rows: "J-09",
    lastsMs: MAX_LAG_MS + 2 * L_MS,
    begin: ({ redis }) => {
      const { replicas } = redis;
      for (const replica of replicas) replica.pause();
      return {
        hits: replicas.map(({ pid }) => ({ name: "a Redis replica", pid })),
        hasHit: () => replicas.every(({ pid }) => isStopped(pid)),
        end: () => {
          for (const replica of replicas) replica.resume();
        },
      };
    },
  },
  {
    name: "connections to Redis killed again and again",
    rows: "F-22",
    begin: (system) =>
      repeatCommand(
        system,
        async () =>
          await system.redis.admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"),
      ),
  },
  {
    name: "scripts flushed again and again",
    rows: "J-24",
    begin: (system) => repeatCommand(system, async () => await system.redis.admin.script("FLUSH")),
  },
  {
    name: "Redis slow",
    rows: "J-25",
    begin: (system) =>
      repeatCommand(system, async () => await system.redis.admin.client("PAUSE", 60, "ALL")),
  },
  {
    name: "the log trimmed while a service is cut off",
    rows: "F-15, J-17",
    stopsTime: true,
    begin: async ({ authorities, owner: { namespace }, redis, services }, random) => {
      const service = pick(random, services);
      const links = service.links.flatMap(({ calls, stream }) => [calls, stream]);
      for (const link of links) link.cut();
      await sleep(2 * L_MS);
      // Restart the instances, which would otherwise serve the trimmed events from their buffers.
      const hits = authorities.map(({ name, child: { pid } }) => ({ name, pid }));
      await Promise.all(authorities.map(async ({ child }) => await child.kill()));
      for (const tag of HASH_TAGS.slice(0, PARTITION_COUNT)) {
        await redis.admin.xtrim(`${namespace}{${tag}}:log`, "MAXLEN", 0);
      }
      await Promise.all(
        authorities.map(async (authority) => {
          await authority.start();
        }),
      );
      return {
        hits: [{ name: service.name }, ...hits],
        hasHit: async () => {
          const resets = authorities.map(
            async (each) => await each.count("coatcheck_resets_total"),
          );
          return (await Promise.all(resets)).some((count) => count > 0);
        },
        end: () => {
          for (const link of links) link.heal();
        },
      };
    },
  },
  {
    name: "Redis at its memory limit",
    rows: "J-21",
    begin: async (system) => {
      const [, used] = /used_memory:(\d+)/.exec(await system.redis.admin.info("memory")) ?? [];
      await system.redis.admin.config("SET", "maxmemory", Number(used));
      return {
        hits: hitPrimary(system),
        hasHit: async () => {
          const memory = await system.redis.admin.info("memory");
          const [, usedNow] = /used_memory:(\d+)/.exec(memory) ?? [];
          return Number(usedNow) > FULL_FRACTION * Number(used);
        },
        end: async () => {
          await system.redis.admin.config("SET", "maxmemory", 0);
        },
      };
    },
  },
] satisfies readonly Fault[];
