import { cpSync, mkdirSync, rmSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT } from "#server/session/partition.js";
import { HASH_TAGS } from "#server/store/redis/scripts/keys.js";

import { pick } from "../../../kit/random/seeded-random.js";
import type { RedisServer } from "../../../kit/redis/start-redis.js";
import { eventually } from "../../../kit/time/eventually.js";
import { L_MS, MAX_LAG_MS, type Site } from "../deployment/deployment.js";
import { isStopped, loses } from "./effects.js";
import type { Begun, Fault } from "./fault.js";

/** The time between two blows of a fault that strikes again and again, in ms. */
const STRIKE_MS = 100;
/** The time for which a setting holds before it is put to the test, in ms. */
const SETTLED_MS = 500;
/** The age of the data that is restored, in ms. */
const OLDER_MS = 1_500;
/** The latest writes that the next primary lacks, in ms: enough that sessions end meanwhile. */
const LAG_MS = 1_000;
/** The part of its memory from which on Redis takes no new session. */
const FULL_PART = 0.85;

function hitPrimary({ redis }: Site): Begun["hits"] {
  return [{ name: "the primary of Redis", pid: redis.primary.pid }];
}

/** Sends commands to the primary again and again until the fault ends. One that hit nothing answers 0. */
function strike(site: Site, blow: () => Promise<unknown>): Begun {
  const over = new AbortController();
  let blows = 0;
  const striking = (async () => {
    while (!over.signal.aborted) {
      if ((await blow()) !== 0) blows += 1;
      await sleep(STRIKE_MS);
    }
  })();
  return {
    hits: hitPrimary(site),
    hasHit: () => blows > 1,
    end: async () => {
      over.abort();
      await striking;
    },
  };
}

/** Kills the primary, which comes back when the fault ends, with whatever `change` left of its files. */
async function killPrimary(
  site: Site,
  change: (server: RedisServer) => void = () => undefined,
): Promise<Begun> {
  const hits = hitPrimary(site);
  const { primary } = site.redis;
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

/** The same, where Redis then lacks revocations that the authority knows of. */
async function killAndLose(
  site: Site,
  change: (server: RedisServer) => void = () => undefined,
): Promise<Begun> {
  const hasHit = await loses(site.authorities);
  return { ...(await killPrimary(site, change)), hasHit };
}

/**
 * Starts the primary from its snapshot, as an operator does: without the append-only file, which it
 * then writes anew.
 */
async function startFromSnapshot({ redis: { primary, admin } }: Site): Promise<void> {
  await primary.start({ appendonly: "no" });
  await admin.config("SET", "appendonly", "yes");
  await eventually(async () => {
    const state = await admin.info("persistence");
    return ["aof_rewrite_in_progress:0", "aof_rewrite_scheduled:0"].every((line) =>
      state.includes(line),
    );
  });
}

/** Redis dies, loses, stalls or is meddled with. */
export const REDIS_FAULTS = [
  {
    name: "Redis frozen",
    rows: "J-08, J-25",
    begin: (site) => {
      const { primary } = site.redis;
      primary.pause();
      return {
        hits: hitPrimary(site),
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
    // With `appendfsync everysec` the file lacks what a busy disk had not taken.
    loses: "writes",
    begin: async (site) => await killPrimary(site),
  },
  {
    name: "Redis killed that waits for its disk",
    rows: "F-18, J-05",
    begin: async (site) => {
      await site.redis.admin.config("SET", "appendfsync", "always");
      await sleep(SETTLED_MS);
      return await killPrimary(site);
    },
  },
  {
    name: "Redis killed, and back with a snapshot of before",
    rows: "F-18, F-23",
    loses: "writes",
    begin: async (site) => {
      await site.redis.admin.save();
      await sleep(OLDER_MS);
      return {
        ...(await killAndLose(site)),
        end: async () => {
          await startFromSnapshot(site);
        },
      };
    },
  },
  {
    name: "Redis killed, and back with an older file",
    rows: "F-23",
    loses: "writes",
    begin: async (site) => {
      const { folder } = site.redis.primary;
      const older = `${folder}-older`;
      cpSync(folder, older, { recursive: true });
      await sleep(OLDER_MS);
      return await killAndLose(site, () => {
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
    begin: async (site) =>
      await killAndLose(site, ({ folder }) => {
        rmSync(folder, { recursive: true });
        mkdirSync(folder);
      }),
  },
  {
    name: "everything flushed",
    rows: "F-23",
    loses: "sessions",
    begin: async (site) => {
      const hasHit = await loses(site.authorities);
      await site.redis.admin.flushall();
      return { hits: hitPrimary(site), hasHit, end: () => undefined };
    },
  },
  {
    name: "a failover to a replica that lags",
    rows: "F-19, J-06, J-07",
    loses: "unreplicated",
    begin: async (site) => {
      const hits = hitPrimary(site);
      const hasHit = await loses(site.authorities);
      await site.redis.failOverLosingWrites(async () => {
        await sleep(LAG_MS);
      });
      return {
        hits,
        hasHit,
        end: async () => {
          site.redis.redirectEndpoint();
          await site.redis.restartOldPrimary();
        },
      };
    },
  },
  {
    name: "a primary replaced that one authority still asks",
    rows: "F-19, J-07",
    loses: "unreplicated",
    lastsMs: MAX_LAG_MS + 4 * L_MS,
    begin: async (site, random) => {
      const hits = hitPrimary(site);
      const hasHit = await loses(site.authorities);
      const { redis } = site;
      const { admin, primary } = redis;
      const { redisLink } = pick(random, site.authorities);
      // For so long it takes its replicas for slow.
      await admin.config("SET", "min-replicas-to-write", 0);
      const silenced = sleep(MAX_LAG_MS).then(
        async () => await admin.config("SET", "min-replicas-to-write", 1),
      );
      await redis.promoteReplica();
      redisLink.redirect(primary.port);
      return {
        hits,
        hasHit,
        end: async () => {
          await silenced;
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
        hits: replicas.map(({ pid }) => ({ name: "a replica of Redis", pid })),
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
    begin: (site) =>
      strike(
        site,
        async () =>
          await site.redis.admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"),
      ),
  },
  {
    name: "scripts flushed again and again",
    rows: "J-24",
    begin: (site) => strike(site, async () => await site.redis.admin.script("FLUSH")),
  },
  {
    name: "Redis slow",
    rows: "J-25",
    begin: (site) => strike(site, async () => await site.redis.admin.client("PAUSE", 60, "ALL")),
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
      // An authority that has followed the log would tell it from memory.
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
    begin: async (site) => {
      const [, used] = /used_memory:(\d+)/.exec(await site.redis.admin.info("memory")) ?? [];
      await site.redis.admin.config("SET", "maxmemory", Number(used));
      return {
        hits: hitPrimary(site),
        hasHit: async () => {
          const memory = await site.redis.admin.info("memory");
          const [, usedNow] = /used_memory:(\d+)/.exec(memory) ?? [];
          return Number(usedNow) > FULL_PART * Number(used);
        },
        end: async () => {
          await site.redis.admin.config("SET", "maxmemory", 0);
        },
      };
    },
  },
] satisfies readonly Fault[];
