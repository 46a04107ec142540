import { rmSync } from "node:fs";

import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";

import { pick, shuffled } from "../../../kit/random/seeded-random.ts";
import { L_MS } from "../deployment/deployment.ts";
import { isStopped, trackLostEvents } from "./effects.ts";
import type { Fault } from "./fault.ts";

/** Long enough for a cache to be wrong, if an instance trusted a primary beyond the window. */
const LASTS_MS = VOTE_WINDOW_MS + 4 * L_MS;

/** The old primary stays writable, and `count` voters stay connected to it. */
function strand(name: string, count: number): Fault {
  return {
    name,
    rows: "J-38",
    loses: "unreplicated",
    lastsMs: LASTS_MS,
    isTolerated: count === 1,
    begin: async ({ authorities, redis }, random) => {
      const stranded = shuffled(random, authorities).slice(0, count);
      const { port, pid } = redis.primary;
      const hasHit = await trackLostEvents(stranded);
      for (const { redisLink } of stranded) redisLink.redirect(port);
      await redis.promoteReplica();
      redis.redirectEndpoint();
      return {
        hits: [
          { name: "the Redis primary", pid },
          ...stranded.map((each) => ({ name: each.name })),
        ],
        hasHit,
        end: async () => {
          for (const { redisLink } of stranded) redisLink.redirect(Number(new URL(redis.url).port));
          await redis.demoteOldPrimary();
        },
      };
    },
  };
}

/** The faults that are injected only if the instances vote. */
export const VOTE_FAULTS: readonly Fault[] = [
  strand("one voter left with the old primary", 1),
  strand("two voters left with the old primary", 2),
  {
    name: "voters without Redis replicas",
    rows: "J-39",
    lastsMs: LASTS_MS,
    isTolerated: true,
    begin: async ({ redis: { primary, replicas } }) => {
      const hits = replicas.map(({ pid }) => ({ name: "a Redis replica", pid }));
      for (const replica of replicas) await replica.kill();
      return {
        hits,
        hasHit: () => replicas.every(({ hasEnded }) => hasEnded),
        end: async () => {
          for (const each of replicas) {
            await each.start();
            await each.admin.replicaof("127.0.0.1", primary.port);
          }
        },
      };
    },
  },
  {
    name: "a voter killed, and back without its journal",
    rows: "J-40",
    lastsMs: LASTS_MS,
    isTolerated: true,
    begin: async ({ authorities }, random) => {
      const voter = pick(random, authorities);
      const { name, child, journal } = voter;
      if (journal === undefined) throw new Error(`${name} is not a voter`);
      await child.kill();
      rmSync(journal, { recursive: true });
      return {
        hits: [{ name, pid: child.pid }],
        hasHit: () => child.hasEnded,
        end: async () => {
          await voter.start();
        },
      };
    },
  },
  {
    name: "two voters frozen",
    rows: "J-41",
    lastsMs: LASTS_MS,
    begin: ({ authorities }, random) => {
      const frozen = shuffled(random, authorities).slice(0, 2);
      const hits = frozen.map(({ name, child: { pid } }) => ({ name, pid }));
      for (const { pid } of hits) process.kill(pid, "SIGSTOP");
      return {
        hits,
        hasHit: () => hits.every(({ pid }) => isStopped(pid)),
        end: () => {
          for (const { pid } of hits) process.kill(pid, "SIGCONT");
        },
      };
    },
  },
];
