import { partitionOf } from "#server/session/partition.ts";
import type { SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import type { RedisCluster } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * F-17, F-20: services of two authority instances on a Redis Cluster, while one of its primaries is
 * frozen or replaced.
 */

const L_MS = 1_000;
/** The time that a call may take on a busy machine, in ms. */
const TIMEOUT_MS = 10_000;
/** Enough subjects that every node of the cluster has sessions. */
const SUBJECTS = 40;
/** Partitions up to the first number are on the first node, and those from the second are not. */
const FROZEN_LAST = 4;
const OTHERS_FIRST = 6;

let cluster: RedisCluster;
let services: readonly SessionClient[];
let issuer: SessionClient;
let listener: SessionClient;

beforeEach(async () => {
  // Disable automatic failover, because a healthy node may respond late on a busy machine.
  const config = { "cluster-node-timeout": "600000" };
  cluster = await deployment.startRedis({ topology: "cluster", config });
  // Pub/Sub notifications would hide an event that a pull misses.
  const redis = { url: cluster.url, commandTimeoutMs: TIMEOUT_MS, pubSub: false };
  async function start(): Promise<SessionClient> {
    const authority = await deployment.startAuthority({ maxStalenessMs: L_MS, redis });
    return deployment.sdk(authority, { deadlineMs: TIMEOUT_MS });
  }
  services = await Promise.all([start(), start()]);
  deployment.defer(() => {
    cluster.servers[0].resume();
  });
  [issuer, listener] = services as [SessionClient, SessionClient];
  await Promise.all(
    services.map(async (service) => {
      await service.ready({ signal: AbortSignal.timeout(60_000) });
    }),
  );
});

describe("services on a cluster", () => {
  it("report a frozen primary's sessions as unavailable, and keep serving the other partitions", async () => {
    const sessions = await Promise.all(
      Array.from({ length: SUBJECTS }, async (_none, index) => {
        const { session, token } = await issuer.create({ subject: `user-${String(index)}` });
        await warmCache(listener, token.reveal());
        return { sessionId: session.sessionId, token: token.reveal() };
      }),
    );
    const frozen = sessions.filter(({ sessionId }) => partitionOf(sessionId) <= FROZEN_LAST);
    const others = sessions.filter(({ sessionId }) => partitionOf(sessionId) >= OTHERS_FIRST);
    const [ended, ...living] = others;
    function kindsOf(these: typeof sessions): ReadonlySet<string | undefined> {
      return new Set(these.map(({ token }) => listener.peek(token)?.kind));
    }

    cluster.servers[0].pause();
    // Both must hold at once, which shows that the other partitions' leases were renewed.
    await eventually(() => !kindsOf(frozen).has("valid") && isOnly(kindsOf(others), "valid"));
    expect(await validationOutcome(listener, frozen[0]?.token ?? "")).toBe("unavailable");
    await issuer.revoke({ sessionId: ended?.sessionId ?? "" });
    await eventually(() => listener.peek(ended?.token)?.kind !== "valid");
    expect(await validationOutcome(listener, ended?.token ?? "")).toBe("revoked");

    cluster.servers[0].resume();
    await eventually(async () => {
      const outcomes = [...frozen, ...living].map(
        async ({ token }) => await validationOutcome(listener, token),
      );
      return isOnly(new Set(await Promise.all(outcomes)), "valid");
    });
  });

  it.each([
    { how: "with every write", isBehind: false },
    { how: "by force, without the latest writes", isBehind: true },
  ])("receive every revocation while a replica takes over $how", async ({ isBehind }) => {
    const { admin: replica } = await cluster.addReplica();
    const rounds = new Rounds();
    await rounds.more();

    if (isBehind) {
      // Replication now fails to authenticate, because the primary has no password.
      await replica.config("SET", "masterauth", "wrong");
      await replica.call("CLIENT", "KILL", "TYPE", "master");
      await rounds.more();
    }
    await replica.call("CLUSTER", "FAILOVER", ...(isBehind ? ["FORCE"] : []));
    await eventually(async () => (await replica.info("replication")).includes("role:master"));
    await rounds.more();
    await rounds.end();

    expect(Math.max(...rounds.acceptedMs)).toBeLessThanOrEqual(L_MS * 1.05);
    const outcomes = rounds.ended.flatMap((token) =>
      services.map((service) => validationOutcome(service, token)),
    );
    expect(await Promise.all(outcomes)).not.toContain("valid");
  });
});

/** Continuously creates sessions, caches them in both services, and revokes them. */
class Rounds {
  readonly ended: string[] = [];
  /** How long each cache accepted a session after its revocation was acknowledged. */
  readonly acceptedMs: number[] = [];
  readonly #work: Promise<unknown>;
  #isOver = false;

  constructor() {
    this.#work = Promise.all(
      Array.from({ length: 4 }, async (_none, worker) => {
        while (!this.#isOver) await this.#runRound(`worker-${String(worker)}`);
      }),
    );
  }

  /** Waits until `count` more sessions are revoked. */
  async more(count = 20): Promise<void> {
    const before = this.ended.length;
    await eventually(() => this.ended.length >= before + count);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await this.#work;
  }

  async #runRound(worker: string): Promise<void> {
    const subject = `${worker}-${String(this.ended.length)}`;
    // Retry a call that the failover interrupts.
    const { session, token } = await eventually(async () => await issuer.create({ subject }));
    const secret = token.reveal();
    // Skip a session that the failover has lost.
    const cached = await Promise.all(
      services.map(async (service) => await isCached(service, secret)),
    );
    if (cached.includes(false)) return;
    await eventually(async () => await issuer.revoke({ sessionId: session.sessionId }));
    const sinceMs = performance.now();
    const accepted = services.map(
      async (service) => await msUntilDropped(service, secret, sinceMs),
    );
    this.acceptedMs.push(...(await Promise.all(accepted)));
    this.ended.push(secret);
  }
}

/** Validates until the result is a cache hit. Returns false if the session does not exist. */
async function isCached(service: SessionClient, token: string): Promise<boolean> {
  const answer = await eventually(async () => {
    const now = await service.validate(token);
    return (now.kind === "invalid" || (now.kind === "valid" && now.source === "cache")) && now;
  });
  return answer.kind === "valid";
}

function isOnly<T>(values: ReadonlySet<T>, value: T): boolean {
  return values.size === 1 && values.has(value);
}
