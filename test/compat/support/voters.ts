import { type ServiceError, status } from "@grpc/grpc-js";
import { expect } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import type { Build } from "./build.ts";

const POLL = { intervalMs: 50 };
export const DURABLE = { appendonly: "yes", appendfsync: "no" };

export type Builds = readonly [Build, Build, Build];

/** Starts a Redis primary, its replica and three voters that require votes. */
export async function startVoters(builds: Builds) {
  const old = await deployment.startRedis({ config: DURABLE });
  const next = await deployment.startRedis({ config: DURABLE, replicaOf: old });
  const voters = await startQuorum(builds, old);

  /** Promotes the replica once it has all the data. The old primary stays writable. */
  async function promote(): Promise<void> {
    await old.admin.set("marker", "replicated");
    await old.admin.wait(1, 0);
    await next.admin.replicaof("NO", "ONE");
  }
  return { old, next, voters, promote };
}

/** Starts three voters on a primary. With `sentinelUrl`, they do not use their `endpoint`. */
export async function startQuorum(builds: Builds, redis: RedisServer, sentinelUrl?: string) {
  const voters = await Promise.all([
    startVoter(builds[0], 0, { redis, sentinelUrl }),
    startVoter(builds[1], 1, { redis, sentinelUrl }),
    startVoter(builds[2], 2, { redis, sentinelUrl }),
  ]);
  for (const voter of voters) await voter.untilVoting();
  return voters;
}

/** Starts a voter that keeps its journal and its Redis endpoint through a change of build. */
async function startVoter(
  first: Build,
  name: number,
  { redis, sentinelUrl }: { redis: RedisServer; sentinelUrl: string | undefined },
) {
  const endpoint = await deployment.startProxy(redis);
  const url = sentinelUrl ?? `redis://${endpoint.address}`;
  const env = {
    COATCHECK_VOTER: String(name),
    COATCHECK_REQUIRE_VOTES: "1",
    COATCHECK_JOURNAL_DIR: deployment.folder(),
  };
  let startedAtMs = Date.now();
  let running = await first.serveRedis(deployment, url, env);

  return {
    endpoint,
    journal: env.COATCHECK_JOURNAL_DIR,
    instance: () => running,
    stop: () => running.child.kill("SIGTERM"),
    async start(build: Build): Promise<void> {
      startedAtMs = Date.now();
      running = await build.serveRedis(deployment, url, env);
    },
    /** Waits until this process has confirmed each partition's election, and returns its journal id. */
    async untilVoting({ admin } = redis): Promise<string | undefined> {
      return await eventually(async () => {
        const heads = await admin.keys("*:head");
        expect(heads).toHaveLength(16);
        let journal;
        for (const head of heads) {
          const fields = await admin.hmget(head, `vote:${name}`, "elected");
          const [vote, election] = fields.map(
            (text) => JSON.parse(text ?? "") as Record<string, string>,
          );
          expect(Number(vote?.["started"])).toBeGreaterThanOrEqual(startedAtMs);
          expect(vote?.["elected"]).toBe(election?.["generation"]);
          journal = vote?.["journal"];
        }
        return journal;
      }, POLL);
    },
    logIn: async () => (await whenAvailable(() => running.api.create())).token,
    logOut: (value: string) =>
      whenAvailable(() => running.api.revoke({ target: { $case: "token", value } })),
    /** Returns the first validation result of each token. */
    outcomes: (...tokens: string[]) =>
      Promise.all(
        tokens.map(
          async (token) => (await whenAvailable(() => running.api.validate(token))).outcome,
        ),
      ),
  };
}

/** Repeats a call only while it fails with UNAVAILABLE. */
async function whenAvailable<Result>(call: () => Promise<Result>): Promise<Result> {
  const { result } = await eventually(async () => {
    const attempt = call();
    await attempt.catch((error: unknown) => {
      if ((error as ServiceError).code === status.UNAVAILABLE) throw error;
    });
    return { result: attempt };
  }, POLL);
  return await result;
}
