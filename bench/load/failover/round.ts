import { join } from "node:path";

import { randomBase62 } from "#server/base/random.ts";
import { partitionOf } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";

import type { ReplicatedRedis } from "../../../test/kit/redis/replicated.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { type SessionRef, validateCommand } from "../store-commands.ts";
import { type EndedToken, Load } from "./load.ts";
import { ObservedStore } from "./observed-store.ts";

const REPLICATED_BEFORE_FAILOVER = 50;
/** The most tokens that end while a Redis replica is frozen. */
const MAX_ENDED_DURING_LAG = 150;

/** The numbers of tokens that one kind of write ended. */
interface TokenCounts {
  readonly acknowledged: number;
  /** Still active in the promoted Redis, before any store has connected to it. */
  readonly lost: number;
  /** Accepted by a store after all stores are ready again. */
  readonly valid: number;
}

export interface RoundOptions {
  /** If false, the stores stop with the primary, and new stores replace them. */
  readonly hasSurvivors: boolean;
  /** If set, each store keeps a journal in this directory. */
  readonly journalFolder?: string | undefined;
}

/** The outcome of one failover. */
export interface Round extends RoundOptions {
  readonly counts: Readonly<Record<EndedToken["writeKind"], TokenCounts>>;
  readonly eventsReplayed: number;
  /** Ended tokens accepted before the failover, or by a store that had seen them end. */
  readonly unsafeAcceptances: number;
  /** Ended tokens accepted after the failover, by a store that had not seen them end. */
  readonly acceptancesBeforeReplay: number;
  /** The time from the first validation after the failover to the last such acceptance. */
  readonly replayWindowMs: number;
}

/** Fails over once under load. */
export async function runRound(redis: ReplicatedRedis, options: RoundOptions): Promise<Round> {
  const { hasSurvivors, journalFolder } = options;
  await redis.reset();
  const namespace = `f${randomBase62(10)}:`;
  let stores = await startStores(redis, namespace, journalFolder);
  const load = new Load(stores);
  try {
    await load.start();
    await load.untilReplicated(REPLICATED_BEFORE_FAILOVER);
    await redis.failOver(() => load.untilEnded(Math.random() * MAX_ENDED_DURING_LAG));
    load.stopWriting();
    if (!hasSurvivors) {
      await Promise.all([load.stop(), ...stores.map((store) => store.close())]);
    }
    const activeInRedis = await findActive(redis, namespace, load.sessions);
    const redirectedAtMs = performance.now();
    redis.redirectEndpoint();
    if (!hasSurvivors) stores = await startStores(redis, namespace, journalFolder);
    await Promise.all(stores.map((store) => store.untilReady()));
    await load.stop();
    const validAfterwards = await findValid(stores, load.endedTokens);
    const beforeReplay = load.staleAcceptances.filter(
      (each) => !each.hadSeenEnd && each.sentAtMs >= redirectedAtMs,
    );
    const firstAtMs = load.validatedAtMs.find((atMs) => atMs >= redirectedAtMs) ?? redirectedAtMs;
    return {
      ...options,
      counts: {
        replicated: count("replicated"),
        committed: count("committed"),
        login: count("login"),
      },
      eventsReplayed: stores.reduce((sum, { store }) => sum + store.health().eventsReplayed, 0),
      unsafeAcceptances: load.staleAcceptances.length - beforeReplay.length,
      acceptancesBeforeReplay: beforeReplay.length,
      replayWindowMs: Math.max(0, ...beforeReplay.map(({ atMs }) => atMs - firstAtMs)),
    };

    function count(writeKind: EndedToken["writeKind"]): TokenCounts {
      const ended = load.endedTokens.filter((each) => each.writeKind === writeKind);
      return {
        acknowledged: ended.length,
        lost: ended.filter(
          ({ session, acknowledgedAtMs }) =>
            acknowledgedAtMs <= redirectedAtMs && activeInRedis.has(session),
        ).length,
        valid: ended.filter(({ session }) => validAfterwards.has(session)).length,
      };
    }
  } finally {
    await load.stop();
    await Promise.all(stores.map((store) => store.close()));
    await redis.restartOldPrimary();
  }
}

async function startStores(
  { url }: ReplicatedRedis,
  namespace: string,
  folder: string | undefined,
): Promise<readonly ObservedStore[]> {
  return await Promise.all(
    ["a", "b"].map((name) =>
      ObservedStore.start(url, namespace, folder === undefined ? undefined : join(folder, name)),
    ),
  );
}

/** Finds the sessions whose first token is still active in the promoted Redis. */
async function findActive(
  { admin }: ReplicatedRedis,
  namespace: string,
  sessions: readonly SessionRef[],
): Promise<ReadonlySet<SessionRef>> {
  const keys = createKeySpace(namespace);
  const active = new Set<SessionRef>();
  await Promise.all(
    sessions.map(async (session) => {
      const key = keys.session(partitionOf(session.sessionId), session.sessionId);
      const [state, token] = await admin.hmget(key, "state", "token");
      if (state === "A" && token === session.tokenDigest) active.add(session);
    }),
  );
  return active;
}

/** Finds the tokens that any of the stores accepts. */
async function findValid(
  stores: readonly ObservedStore[],
  ended: readonly EndedToken[],
): Promise<ReadonlySet<SessionRef>> {
  const valid = new Set<SessionRef>();
  for (const { store } of stores) {
    await Promise.all(
      ended.map(async ({ session }) => {
        const { outcome } = await eventually(() =>
          store.sessions.validate(validateCommand(session)),
        );
        if (outcome === "valid") valid.add(session);
      }),
    );
  }
  return valid;
}
