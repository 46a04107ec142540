import { join } from "node:path";

import { randomBase62 } from "#server/base/random.js";
import { partitionOf } from "#server/session/partition.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";

import type { ReplicatedRedis } from "../../../test/kit/redis/replicated.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { type Made, validationOf } from "../store-commands.js";
import { FollowingStore } from "./following-store.js";
import { type Ended, Load } from "./load.js";

/** The revocations that all replicas of Redis have before the failover begins. */
const REPLICATED_FIRST = 50;
/** The most tokens that end while a replica stands still. */
const ENDED_LATE_MAX = 150;

/** Tokens that had ended by an answer, of one kind. */
interface Count {
  readonly acknowledged: number;
  /** Those that live in the promoted Redis, before any store of ours has spoken to it. */
  readonly lost: number;
  /** Those that a store calls valid once all serve again. */
  readonly alive: number;
}

/** The outcome of one failover. */
export interface Round {
  readonly counts: Readonly<Record<Ended["promise"], Count>>;
  /** The events that stores said again. */
  readonly saidAgain: number;
  /** "Valid" of an ended token, from a store that knew of the end, or before the failover. */
  readonly broken: number;
  /** "Valid" of an ended token, from the other store, after the failover. */
  readonly late: number;
  /** The time from the first answer after the failover to the last of these, in ms. */
  readonly lateMs: number;
}

/**
 * Fails over once under load. Without survivors, the stores of ours end with the primary. With a
 * `folder`, each store keeps a journal in it.
 */
export async function runRound(
  trio: ReplicatedRedis,
  hasSurvivors: boolean,
  folder: string | undefined,
): Promise<Round> {
  await trio.reset();
  const namespace = `f${randomBase62(10)}:`;
  let stores = await startStores(trio, namespace, folder);
  const load = new Load(stores);
  try {
    await load.start();
    await load.untilReplicated(REPLICATED_FIRST);
    await trio.failOver(() => load.untilEnded(Math.random() * ENDED_LATE_MAX));
    load.stopWriting();
    if (!hasSurvivors) {
      await Promise.all([load.stop(), ...stores.map((store) => store.close())]);
    }
    const livingOn = await findLiving(trio, namespace, load.sessions);
    const turnedAtMs = performance.now();
    trio.redirectEndpoint();
    if (!hasSurvivors) stores = await startStores(trio, namespace, folder);
    await Promise.all(stores.map((store) => store.serves()));
    await load.stop();
    const alive = await findValid(stores, load.ended);
    const late = load.wrong.filter((each) => !each.wasKnown && each.askedAtMs >= turnedAtMs);
    const firstAtMs = load.answeredAtMs.find((atMs) => atMs >= turnedAtMs) ?? turnedAtMs;
    return {
      counts: {
        replicated: count("replicated"),
        committed: count("committed"),
        login: count("login"),
      },
      saidAgain: stores.reduce((sum, { store }) => sum + store.health().eventsReplayed, 0),
      broken: load.wrong.length - late.length,
      late: late.length,
      lateMs: Math.max(0, ...late.map(({ atMs }) => atMs - firstAtMs)),
    };

    function count(promise: Ended["promise"]): Count {
      const ended = load.ended.filter((each) => each.promise === promise);
      return {
        acknowledged: ended.length,
        lost: ended.filter(
          ({ made, acknowledgedAtMs }) => acknowledgedAtMs <= turnedAtMs && livingOn.has(made),
        ).length,
        alive: ended.filter(({ made }) => alive.has(made)).length,
      };
    }
  } finally {
    await load.stop();
    await Promise.all(stores.map((store) => store.close()));
    await trio.restartOldPrimary();
  }
}

async function startStores(
  { url }: ReplicatedRedis,
  namespace: string,
  folder: string | undefined,
): Promise<readonly FollowingStore[]> {
  return await Promise.all(
    ["a", "b"].map((name) =>
      FollowingStore.start(url, namespace, folder === undefined ? undefined : join(folder, name)),
    ),
  );
}

/** Finds the sessions whose first token is valid by their record in the promoted Redis. */
async function findLiving(
  { admin }: ReplicatedRedis,
  namespace: string,
  sessions: readonly Made[],
): Promise<ReadonlySet<Made>> {
  const keys = createKeySpace(namespace);
  const living = new Set<Made>();
  await Promise.all(
    sessions.map(async (made) => {
      const key = keys.session(partitionOf(made.sessionId), made.sessionId);
      const [state, token] = await admin.hmget(key, "state", "token");
      if (state === "A" && token === made.tokenDigest) living.add(made);
    }),
  );
  return living;
}

/** Finds the tokens that any of the stores calls valid. */
async function findValid(
  stores: readonly FollowingStore[],
  ended: readonly Ended[],
): Promise<ReadonlySet<Made>> {
  const valid = new Set<Made>();
  for (const { store } of stores) {
    await Promise.all(
      ended.map(async ({ made }) => {
        const { outcome } = await eventually(() => store.sessions.validate(validationOf(made)));
        if (outcome === "valid") valid.add(made);
      }),
    );
  }
  return valid;
}
