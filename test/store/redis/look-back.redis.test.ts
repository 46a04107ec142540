// Redis only: a receiver that has just started, and the headers from before its start (P-173, P-174).

import { PARTITION_COUNT } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { SessionClient, SessionClientOptions, Token } from "@coatcheck/client";
import { delegationHeaders } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import {
  ADA,
  CALLERS,
  delegatingConfiguration,
  gateOf,
  UNBOUND,
} from "../../kit/deployment/delegation.ts";
import type { Instance, InstanceOptions } from "../../kit/deployment/deployment.ts";
import type { Keys } from "../../kit/deployment/encryption-keys.ts";
import { CHAIN, usageOf } from "../../kit/deployment/signed-sessions.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { scanKeys } from "../../kit/redis/harness.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import type { StartedRedis } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

type System = Awaited<ReturnType<typeof startSystem>>;
type User = Awaited<ReturnType<System["logIn"]>>;

const POLICIES = {
  default: { idle_timeout: "30m", max_sessions_per_subject: 0 },
  single: { max_sessions_per_subject: 1 },
  brief: { idle_timeout: "0s", absolute_timeout: "10m" },
};

const sharedRedis = await suiteDeployment().startRedis();

function configurationOf(keys?: Keys) {
  const gateway = { ...CALLERS.gateway, roles: [...CALLERS.gateway.roles, "admin"] };
  const callers = [gateway, CALLERS.orders, CALLERS.billing];
  const configuration = delegatingConfiguration(keys, callers, { signed_sessions: true });
  return { ...configuration, policies: POLICIES };
}

/** Starts an authority instance and a gateway. All sessions are Ada's, and so share a partition. */
async function startSystem(
  options: InstanceOptions = {},
  redis: StartedRedis<"single"> = sharedRedis,
) {
  async function startInstance(): Promise<Instance> {
    const configuration = configurationOf();
    return await deployment.startAuthority({
      redis: { url: redis.url },
      configuration,
      ...options,
    });
  }
  async function connect(
    target: { readonly address: string },
    name: keyof typeof CALLERS,
    more?: Partial<SessionClientOptions>,
  ): Promise<SessionClient> {
    const client = deployment.sdk(target, { serviceKey: CALLERS[name].key, ...more });
    await client.ready();
    return client;
  }
  const instance = await startInstance();
  const gateway = await connect(instance, "gateway");
  const admit = gateOf(gateway, {});
  return {
    instance,
    gateway,
    startInstance,
    async logIn({ policy = "default", isGuest = false }: Login = {}) {
      const { token, session } = await gateway.create({ ...(!isGuest && ADA), policy });
      const headers = await delegationHeaders(await admit(token), CHAIN);
      return { token, sessionId: session.sessionId, headers };
    },
    /** Logs a session out. A receiver that knows of that has looked back this far. */
    async mark(): Promise<Token> {
      const { token } = await gateway.create(ADA);
      await gateway.revoke({ token });
      return token;
    },
    async appendEvents(count: number): Promise<void> {
      const { session } = await gateway.create(ADA);
      for (let done = 0; done < count; done += 50) {
        await Promise.all(
          Array.from({ length: 50 }, (_, index) =>
            gateway.update(session.sessionId, { set: { step: String(done + index) } }),
          ),
        );
      }
    },
    /** Deletes all but the newest events of Ada's partition, as the cleanup does with old ones. */
    async trimTo(count: number): Promise<void> {
      const keys = await scanKeys(redis.admin, deployment.namespace);
      const logs = keys.filter((key) => key.endsWith(":log"));
      expect(logs).toHaveLength(1);
      for (const log of logs) await redis.admin.xtrim(log, "MAXLEN", count);
    },
    /** Moves the stored time of each partition ahead. It continues from there. */
    async advanceStore(ms: number): Promise<void> {
      const keys = createKeySpace(deployment.namespace);
      for (let partition = 0; partition < PARTITION_COUNT; partition += 1)
        await redis.admin.hset(keys.head(partition), "now", Date.now() + ms);
    },
    /** Starts a receiver, and waits until it has looked back to `marker`. */
    async startReceiver(
      marker: Token | undefined,
      { target = instance, ...more }: ReceiverOptions = {},
    ) {
      const client = await connect(target, "orders", more);
      if (marker !== undefined)
        await eventually(() => client.peek(marker, UNBOUND)?.kind === "invalid");
      return { client, outcome: outcomeAt(client) };
    },
  };
}

/** Returns a function that presents a user's headers, and returns the role or why there is none. */
function outcomeAt(client: SessionClient) {
  const receive = gateOf(client, { acceptDelegation: true });
  return async ({ headers }: { readonly headers: Record<string, string> }) => {
    const { validation, session } = await receive(headers);
    if (validation.kind === "valid") return session?.attributes.get("role");
    return validation.kind === "invalid" ? validation.outcome : validation.kind;
  };
}

interface ReceiverOptions extends Omit<Partial<SessionClientOptions>, "target"> {
  readonly target?: { readonly address: string };
}

interface Login {
  readonly policy?: string;
  readonly isGuest?: boolean;
}

interface Ending extends Login {
  readonly end: (system: System, user: User) => unknown;
  readonly outcome: string;
  /** Why the receiver ignores the signed session. A tombstone rejects the token before that. */
  readonly cause?: string;
}

const ENDINGS: Readonly<Record<string, Ending>> = {
  "a logout": { end: ({ gateway }, { token }) => gateway.revoke({ token }), outcome: "revoked" },
  "a revocation of the subject": {
    end: ({ gateway }) => gateway.revokeSubject(ADA.subject),
    outcome: "revoked",
    cause: "revoked",
  },
  "a revocation of the tenant": {
    end: ({ gateway }) => gateway.revokeTenant(),
    outcome: "revoked",
    cause: "revoked",
  },
  "a login that replaces the session": {
    isGuest: true,
    end: ({ gateway }, { token }) =>
      gateway.rotate(token, { trigger: "login", bindSubject: ADA.subject }),
    outcome: "rotated",
  },
  "a rotation that ends the token family": {
    end: ({ gateway }, { token }) => gateway.rotate(token, { trigger: "login" }),
    outcome: "rotated",
    cause: "marked",
  },
  "an eviction by the session limit": {
    policy: "single",
    end: ({ gateway }) => gateway.create({ ...ADA, policy: "single" }),
    outcome: "revoked",
  },
  "the idle timeout": {
    end: (system) => system.advanceStore(31 * 60_000),
    outcome: "expired-idle",
    cause: "expired",
  },
  "the absolute timeout": {
    policy: "brief",
    end: (system) => system.advanceStore(11 * 60_000),
    outcome: "expired-absolute",
    cause: "expired",
  },
  "an update": {
    end: ({ gateway }, { sessionId }) => gateway.update(sessionId, { set: { role: "guest" } }),
    outcome: "guest",
    cause: "marked",
  },
  "an update of the subject": {
    end: ({ gateway }) => gateway.updateSubject(ADA.subject, { set: { role: "guest" } }),
    outcome: "guest",
    cause: "marked",
  },
  "the removal of the key": {
    end: ({ instance }) => {
      instance.reconfigure(configurationOf({ ids: ["two"], write: "two" }));
    },
    outcome: "unavailable",
    cause: "no-key",
  },
};

describe("a new receiver", () => {
  it.each(Object.entries(ENDINGS))("uses no header from before %s", async (_, ending) => {
    const system = await startSystem();
    const marker = await system.mark();
    const user = await system.logIn(ending);

    await ending.end(system, user);
    const { client, outcome } = await system.startReceiver(marker);

    expect(await outcome(user)).toBe(ending.outcome);
    const { cause } = ending;
    expect(usageOf(client)).toEqual(
      cause === undefined ? { used: 0, misses: 0 } : { used: 0, misses: 1, [cause]: 1 },
    );
  });

  it("needs no call for a live session, and reports no old event and no reset", async () => {
    const system = await startSystem();
    const first = await system.mark();
    const [live, later] = [await system.logIn(), await system.logIn()];
    await system.mark();
    const client = deployment.sdk(system.instance, { serviceKey: CALLERS.orders.key });
    const reported: unknown[] = [];
    client.onRevoked(({ target }) => reported.push(target), { onGap: (gap) => reported.push(gap) });
    await client.ready();
    await eventually(
      () => client.peek(first, UNBOUND)?.kind === "invalid" && client.status().isStreaming,
    );

    const { session } = await gateOf(client, { acceptDelegation: true })(live.headers);
    await system.gateway.revoke({ token: later.token });
    await eventually(() => reported.length > 0);

    expect(session?.subject).toBe(ADA.subject);
    expect(usageOf(client)).toEqual({ used: 1, misses: 0 });
    expect(reported).toEqual([{ kind: "session", sessionId: later.sessionId }]);
    expect(client.status().counters.resets).toEqual({ first: PARTITION_COUNT });
    expect(client.status().counters.lateAccepts).toBe(0);
  });

  it.each(["the same", "a new"])("looks back 1,000 events at %s instance", async (which) => {
    const system = await startSystem();
    const [oldLive, oldEnded] = [await system.logIn(), await system.logIn()];
    await system.gateway.revoke({ token: oldEnded.token });
    await system.appendEvents(50);
    const marker = await system.mark();
    const [live, ended] = [await system.logIn(), await system.logIn()];
    await system.gateway.revoke({ token: ended.token });
    await system.appendEvents(950);

    const target = which === "a new" ? await system.startInstance() : system.instance;
    const { client, outcome } = await system.startReceiver(marker, { target });

    expect([await outcome(live), await outcome(ended)]).toEqual(["admin", "revoked"]);
    expect(usageOf(client)).toEqual({ used: 1, misses: 0 });
    expect([await outcome(oldLive), await outcome(oldEnded)]).toEqual(["admin", "revoked"]);
    expect(usageOf(client)).toEqual({ used: 1, misses: 2, "below-floor": 2 });
  });

  it("looks back as far as a trimmed log reaches, without a reset", async () => {
    const system = await startSystem();
    const old = await system.logIn();
    await system.gateway.revoke({ token: old.token });
    const marker = await system.mark();
    const [live, ended] = [await system.logIn(), await system.logIn()];
    await system.gateway.revoke({ token: ended.token });
    await system.trimTo(2);

    const target = await system.startInstance();
    const { client, outcome } = await system.startReceiver(marker, { target });

    expect([await outcome(live), await outcome(ended)]).toEqual(["admin", "revoked"]);
    expect(await outcome(old)).toBe("revoked");
    expect(usageOf(client)).toEqual({ used: 1, misses: 1, "below-floor": 1 });
    expect(client.status().counters.resets).toEqual({ first: PARTITION_COUNT });
  });

  it("stops at a revocation that its limits leave no capacity for", async () => {
    const system = await startSystem();
    const ended = await system.logIn();
    await system.gateway.revoke({ token: ended.token });
    const live = await system.logIn();
    const marker = await system.mark();
    await system.mark();

    const { client, outcome } = await system.startReceiver(marker, { cacheEntriesMax: 4 });

    expect([await outcome(live), await outcome(ended)]).toEqual(["admin", "revoked"]);
    expect(usageOf(client)).toEqual({ used: 1, misses: 1, "below-floor": 1 });
  });

  it("uses no header from before a past revocation whose tombstone it has evicted", async () => {
    const system = await startSystem();
    const ended = await system.logIn();
    await system.gateway.revoke({ token: ended.token });
    const { client, outcome } = await system.startReceiver(ended.token, { cacheEntriesMax: 2 });

    await system.mark();
    const last = await system.mark();
    await eventually(() => client.peek(last, UNBOUND)?.kind === "invalid");

    expect(await outcome(ended)).toBe("revoked");
    expect(usageOf(client)).toEqual({ used: 0, misses: 1, "below-floor": 1 });
  });

  it("uses no header of a generation that a failover ends during its look-back", async () => {
    const redis = await deployment.startRedis();
    const system = await startSystem({}, redis);
    const [live, ended] = [await system.logIn(), await system.logIn()];
    await system.gateway.revoke({ token: ended.token });
    const restore = await backUp(redis);
    const lost = await system.logIn();
    await system.appendEvents(100);
    // The clock holds back the second Sync. The first has a share of only 62 events.
    const clock = new ManualClock();
    const client = deployment.sdk(system.instance, { serviceKey: CALLERS.orders.key, clock });
    // It starts the client, but would wait for that Sync.
    client.ready().catch(() => undefined);
    clock.advance(0);
    await eventually(() => client.status().state === "fresh");
    const api = deployment.api(system.instance, { serviceKey: CALLERS.orders.key });
    const { heads: before } = await api.sync({});

    await restore();
    await eventually(async () => {
      const { heads } = await api.sync({});
      return before.every((old, at) => (heads[at]?.generation ?? 0n) > old.generation);
    });
    await eventually(() => {
      clock.advance(100);
      const { state, partitions } = client.status();
      const isNew = before.every(
        (old) => (partitions[old.partition]?.applied?.generation ?? 0) > old.generation,
      );
      return isNew && state === "fresh";
    });

    const outcomes = await Promise.all([live, ended, lost].map(outcomeAt(client)));
    expect(outcomes).toEqual(["admin", "revoked", "not-found"]);
    expect(usageOf(client)).toEqual({ used: 0, misses: 3, "other-generation": 3 });
  });

  it("serves the users from before its start while Redis stalls", async () => {
    const redis = await deployment.startRedis();
    const system = await startSystem({}, redis);
    const marker = await system.mark();
    const users = [await system.logIn(), await system.logIn()];
    await system.mark();
    const { client, outcome } = await system.startReceiver(marker);

    redis.pause();
    deployment.defer(redis.resume.bind(redis));

    expect(await Promise.all(users.map(outcome))).toEqual(["admin", "admin"]);
    expect(usageOf(client)).toEqual({ used: 2, misses: 0 });
  });
});
