// Redis only: a failover loses a cutoff, and somebody who does not know of it spares a session that
// it had ended. The replica that remembers the cutoff says it again later.

import { keyDigest } from "#server/session/partition.js";
import { compareRevisions, type Revision } from "#server/session/revision.js";
import fc from "fast-check";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.js";
import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.js";
import { dumpKeys, rollBackTo } from "../../kit/redis/snapshots.js";
import { PARTITION, type SessionCredential, SUBJECT, TENANT, World } from "../contract/world.js";

type Dump = Awaited<ReturnType<typeof dumpKeys>>;

const UNLIMITED = { policy: { maxSessionsPerSubject: 0 } };

const server = await suiteDeployment().startRedis();

/** Two replicas of the authority on a Redis that fails over. */
class Instances implements AsyncDisposable {
  readonly worlds: readonly [World, World];
  readonly #harnesses: readonly [RedisHarness, RedisHarness];

  private constructor(
    worlds: readonly [World, World],
    harnesses: readonly [RedisHarness, RedisHarness],
  ) {
    this.worlds = worlds;
    this.#harnesses = harnesses;
  }

  /** Opens one whose second replica lets the log keep so many events. */
  static async open(logRetention = 1_000): Promise<Instances> {
    const one = await createRedisHarness(server.url);
    const { namespace } = one;
    const other = await createRedisHarness(server.url, { logRetention, namespace });
    return new Instances([await World.join(one), await World.join(other)], [one, other]);
  }

  async copy(): Promise<Dump> {
    const [{ redis, namespace }] = this.#harnesses;
    return await dumpKeys(redis, namespace);
  }

  /** Has a Redis take over that has what is in a copy. */
  async failOver(copy: Dump): Promise<void> {
    await rollBackTo(this.#harnesses[0], copy);
    await this.#redis.hset(this.#head, "rid", "another");
  }

  /** Leaves the data as a version wrote them that does not keep what spared sessions were before. */
  async forgetSpared({ sessionId }: SessionCredential): Promise<void> {
    const { keys } = this.#harnesses[0];
    await this.#redis.hdel(keys.session(PARTITION, sessionId), "issued_first");
    const field = `cut:s:${keyDigest(TENANT, SUBJECT)}`;
    const cutoff = (await this.#redis.hget(this.#head, field)) ?? expect.fail("no cutoff");
    expect(cutoff).toContain(` ${sessionId} `);
    await this.#redis.hset(this.#head, field, cutoff.replace(` ${sessionId} `, " - "));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const [one, other] = this.#harnesses;
    await other.store.close();
    other.redis.disconnect();
    await one.close();
  }

  get #redis(): RedisHarness["redis"] {
    return this.#harnesses[0].redis;
  }

  get #head(): string {
    return this.#harnesses[0].keys.head(PARTITION);
  }
}

const REVOCATIONS = {
  "its subject": async (world: World, owner: SessionCredential) =>
    await world.revokeSubject({ exceptSessionId: owner.sessionId }),
  "its tenant": async (world: World) => await world.revokeTenant(),
  "its client": async (world: World) => await world.revokeTenant({ clientId: "web" }),
  all: async (world: World) => await world.revokeScope({ kind: "all" }),
};

/**
 * The first replica ends all sessions but the owner's, a failover loses that, and the second one
 * spares the thief's, twice.
 */
async function spareThief(
  pair: Instances,
  scope: keyof typeof REVOCATIONS,
): Promise<SessionCredential> {
  const [one, other] = pair.worlds;
  const [owner, thief] = [await one.create(), await one.create()];
  const copy = await pair.copy();
  await REVOCATIONS[scope](one, owner);
  await pair.failOver(copy);
  await other.revokeSubject({ exceptSessionId: thief.sessionId });
  await other.revokeSubject({ exceptSessionId: thief.sessionId });
  return thief;
}

describe("a session that was spared after its end was lost", () => {
  it.each(["its subject", "its tenant", "its client", "all"] as const)(
    "is ended by the cutoff of %s, whatever has left the log since",
    async (scope) => {
      await using pair = await Instances.open(1);
      const [one, other] = pair.worlds;
      const thief = await spareThief(pair, scope);
      await other.revoke(await other.create());
      const login = await other.create();

      expect(await one.outcome(thief)).toBe("revoked");
      expect(await other.outcome(thief)).toBe("revoked");
      expect(await one.outcome(login)).toBe("valid");
    },
  );

  it.each(["its subject", "all"] as const)(
    "is ended by the cutoff of %s, also where a version before has spared it",
    async (scope) => {
      await using pair = await Instances.open();
      const thief = await spareThief(pair, scope);
      await pair.forgetSpared(thief);

      expect(await pair.worlds[0].outcome(thief)).toBe("revoked");
    },
  );

  it("is named to caches, or they are told to ask anew where there may be many", async () => {
    async function eventsFor(scope: keyof typeof REVOCATIONS): Promise<unknown> {
      await using pair = await Instances.open();
      const [one] = pair.worlds;
      const { sessionId } = await spareThief(pair, scope);
      const events = await one.events({ ...(await one.head()), sequence: 2 });
      return events.map(({ kind, target }) => [
        kind,
        target.kind === "session" ? target.sessionId === sessionId : target.kind,
      ]);
    }

    expect(await eventsFor("its subject")).toEqual([["revoked", true]]);
    expect(await eventsFor("its client")).toEqual([
      ["revoked", "tenant"],
      ["changed", "tenant"],
    ]);
    expect(await eventsFor("all")).toEqual([
      ["revoked", "all"],
      ["changed", "all"],
    ]);
  });
});

/** One thing that happens. `by` is the replica; `pick` and `copy` choose among what there is. */
type Step =
  | { readonly kind: "create"; readonly by: 0 | 1 }
  | { readonly kind: "revoke-others"; readonly by: 0 | 1; readonly pick: number }
  | { readonly kind: "revoke-all"; readonly by: 0 | 1 }
  | { readonly kind: "fail-over"; readonly copy: number };

const by = fc.constantFrom<0 | 1>(0, 1);
const STEPS = fc.array(
  fc.oneof(
    { weight: 4, arbitrary: fc.record({ kind: fc.constant("create" as const), by }) },
    {
      weight: 8,
      arbitrary: fc.record({ kind: fc.constant("revoke-others" as const), by, pick: fc.nat(9) }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("revoke-all" as const), by }) },
    {
      weight: 5,
      arbitrary: fc.record({ kind: fc.constant("fail-over" as const), copy: fc.nat(9) }),
    },
  ),
  { minLength: 4, maxLength: 14, size: "max" },
);

/** A cutoff that was confirmed to its caller. */
interface Confirmed {
  readonly revision: Revision;
  readonly spared: string | undefined;
}

/** A run of steps, and what was promised to callers meanwhile. */
class Run {
  readonly #pair: Instances;
  readonly #sessions: (SessionCredential & { readonly issued: Revision })[] = [];
  readonly #confirmed: Confirmed[] = [];
  readonly #copies: Dump[] = [];

  constructor(pair: Instances) {
    this.#pair = pair;
  }

  async take(step: Step): Promise<void> {
    this.#copies.unshift(await this.#pair.copy());
    switch (step.kind) {
      case "create": {
        const created = await this.#pair.worlds[step.by].create(UNLIMITED);
        this.#sessions.push({ ...created, issued: created.record.issued });
        return;
      }
      case "revoke-others": {
        const spared = this.#sessions[step.pick % this.#sessions.length]?.sessionId;
        const world = this.#pair.worlds[step.by];
        this.#note(
          await world.revokeSubject(spared !== undefined ? { exceptSessionId: spared } : {}),
          spared,
        );
        return;
      }
      case "revoke-all":
        this.#note(await this.#pair.worlds[step.by].revokeScope({ kind: "all" }), undefined);
        return;
      case "fail-over":
        await this.#pair.failOver(this.#copies[step.copy % this.#copies.length] ?? new Map());
    }
  }

  /** Lets both replicas say what they remember, and compares each session with what was promised. */
  async check(): Promise<{ readonly live: number; readonly ended: number }> {
    const [one, other] = this.#pair.worlds;
    await one.head();
    await other.head();
    const counts = { live: 0, ended: 0 };
    for (const session of this.#sessions) {
      const outcome = await one.outcome(session);
      // Its creation was lost.
      if (outcome === "not-found") continue;
      const hasEnded = this.#confirmed.some(
        ({ revision, spared }) =>
          spared !== session.sessionId && compareRevisions(session.issued, revision) < 0,
      );
      expect(outcome).toBe(hasEnded ? "revoked" : "valid");
      counts[hasEnded ? "ended" : "live"] += 1;
    }
    return counts;
  }

  #note(result: Awaited<ReturnType<World["revokeScope"]>>, spared: string | undefined): void {
    if (result.kind === "revoked") this.#confirmed.push({ revision: result.revision, spared });
  }
}

/** Sites side by side, and the runs on each: all that was revoked there before is said again too. */
const PAIRS = 4;
const RUNS = 25;

it("sparing, losing and saying again in any order end who was ended, and nobody else", async () => {
  const counts = { live: 0, ended: 0 };
  async function play(): Promise<void> {
    await using pair = await Instances.open();
    const empty = await pair.copy();
    const property = fc.asyncProperty(STEPS, async (steps) => {
      await pair.failOver(empty);
      const run = new Run(pair);
      for (const by of [0, 1, 0] as const) await run.take({ kind: "create", by });
      for (const step of steps) await run.take(step);
      const { live, ended } = await run.check();
      counts.live += live;
      counts.ended += ended;
    });
    await fc.assert(property, { numRuns: RUNS });
  }

  await Promise.all(Array.from({ length: PAIRS }, play));

  expect(counts.live).toBeGreaterThan(RUNS);
  expect(counts.ended).toBeGreaterThan(RUNS);
});
