// Redis only: a failover loses a cutoff, and an unaware instance exempts a session that the cutoff
// had revoked. The instance that remembers the cutoff replays it later.

import { keyDigest } from "#server/session/partition.ts";
import { compareRevisions, type Revision } from "#server/session/revision.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { createRedisHarness, type RedisHarness } from "../../kit/redis/harness.ts";
import { dumpKeys, rollBackTo } from "../../kit/redis/snapshots.ts";
import { PARTITION, type SessionCredential, SUBJECT, TENANT, World } from "../contract/world.ts";

type Dump = Awaited<ReturnType<typeof dumpKeys>>;

const UNLIMITED = { policy: { maxSessionsPerSubject: 0 } };

const server = await suiteDeployment().startRedis();

/** Two authority instances on a Redis that fails over. */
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

  /** `logRetention` is the number of events that the second instance retains. */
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

  /** Simulates a failover to a Redis that has the data of `copy`. */
  async failOver(copy: Dump): Promise<void> {
    await rollBackTo(this.#harnesses[0], copy);
    await this.#redis.hset(this.#head, "rid", "another");
  }

  /**
   * Rewrites the data as an older version stored it, without an exempt session's first revision.
   */
  async storeAsOlderVersion({ sessionId }: SessionCredential): Promise<void> {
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
 * The first instance revokes all sessions but the owner's, a failover loses that, and the second
 * instance exempts the thief's session twice.
 */
async function exemptThief(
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

describe("a session that was exempted after its revocation was lost", () => {
  it.each(["its subject", "its tenant", "its client", "all"] as const)(
    "is revoked by the cutoff of %s, even if the log has been trimmed since",
    async (scope) => {
      await using pair = await Instances.open(1);
      const [one, other] = pair.worlds;
      const thief = await exemptThief(pair, scope);
      await other.revoke(await other.create());
      const login = await other.create();

      expect(await one.outcome(thief)).toBe("revoked");
      expect(await other.outcome(thief)).toBe("revoked");
      expect(await one.outcome(login)).toBe("valid");
    },
  );

  it.each(["its subject", "all"] as const)(
    "is revoked by the cutoff of %s, even if an older version exempted it",
    async (scope) => {
      await using pair = await Instances.open();
      const thief = await exemptThief(pair, scope);
      await pair.storeAsOlderVersion(thief);

      expect(await pair.worlds[0].outcome(thief)).toBe("revoked");
    },
  );

  it("is named in an event, or caches must revalidate if there may be many", async () => {
    async function eventsFor(scope: keyof typeof REVOCATIONS): Promise<unknown> {
      await using pair = await Instances.open();
      const [one] = pair.worlds;
      const { sessionId } = await exemptThief(pair, scope);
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

/**
 * One operation. `by` is the instance; `pick` and `copy` select an existing session and snapshot.
 */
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
  readonly exempt: string | undefined;
}

/** A sequence of steps, and the cutoffs that were confirmed during it. */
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
        const exempt = this.#sessions[step.pick % this.#sessions.length]?.sessionId;
        const world = this.#pair.worlds[step.by];
        this.#note(
          await world.revokeSubject(exempt !== undefined ? { exceptSessionId: exempt } : {}),
          exempt,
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

  /**
   * Lets both instances replay their events, and checks each session against the confirmed cutoffs.
   */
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
        ({ revision, exempt }) =>
          exempt !== session.sessionId && compareRevisions(session.issued, revision) < 0,
      );
      expect(outcome).toBe(hasEnded ? "revoked" : "valid");
      counts[hasEnded ? "ended" : "live"] += 1;
    }
    return counts;
  }

  #note(result: Awaited<ReturnType<World["revokeScope"]>>, exempt: string | undefined): void {
    if (result.kind === "revoked") this.#confirmed.push({ revision: result.revision, exempt });
  }
}

/** The concurrent pairs, and the runs on each. A run also replays the earlier runs' revocations. */
const PAIRS = 4;
const RUNS = repetitions(100, 25);

it("exemptions, losses and replays in any order revoke exactly the sessions that cutoffs covered", async () => {
  const counts = { live: 0, ended: 0 };
  async function play(): Promise<void> {
    await using pair = await Instances.open();
    const empty = await pair.copy();
    const property = fc.property(STEPS, async (steps) => {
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
