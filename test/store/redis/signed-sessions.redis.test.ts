// Redis only: signed sessions after lost writes, with skewed clocks, and in an outage (P-160 to P-166).

import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { SessionClientOptions, Token } from "@coatcheck/client";
import { delegationHeaders, type GateOptions } from "@coatcheck/client/http";
import { describe, expect, it } from "vitest";

import { ADA, CALLERS, delegatingConfiguration, gateOf } from "../../kit/deployment/delegation.ts";
import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { CHAIN, usageOf } from "../../kit/deployment/signed-sessions.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { EnterpriseRedis } from "../../kit/redis/enterprise.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { CollectedLog } from "../../kit/telemetry/collected-log.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { enterprise } from "./enterprise/fixtures.ts";

const L_MS = LONG_TIMING.authority.maxStalenessMs;

type Headers = Record<string, string>;

function signing(delegation = {}) {
  return delegatingConfiguration(undefined, undefined, { signed_sessions: true, ...delegation });
}

/** Starts an authority instance behind a load balancer, and a gateway. */
async function startGateway(options: InstanceOptions) {
  async function startInstance() {
    const started = await deployment.startAuthority({ configuration: signing(), ...options });
    const api = deployment.api(started, { serviceKey: CALLERS.orders.key });
    async function sync() {
      return await api.sync({ signedSessionKeysId: "" });
    }
    await eventually(async () => (await sync()).heads.length === PARTITION_COUNT);
    return Object.assign(started, { sync });
  }
  let instance = await startInstance();
  const balancer = await deployment.startProxy(instance);
  async function connect(name: keyof typeof CALLERS, more: Partial<SessionClientOptions> = {}) {
    const client = deployment.sdk(balancer, { serviceKey: CALLERS[name].key, ...more });
    await client.ready();
    return client;
  }
  const gateway = await connect("gateway");
  const admit = gateOf(gateway, {});
  async function headersOf(token: Token) {
    return await delegationHeaders(await admit(token), CHAIN);
  }
  return {
    gateway,
    headersOf,
    connect,
    sync: async () => await instance.sync(),
    /** All sessions are Ada's, and so share a partition. */
    logIn: async () => {
      const { token } = await gateway.create(ADA);
      return { token, headers: await headersOf(token) };
    },
    /** Replaces the instance with one that remembers nothing, after `meanwhile`. */
    async restart(meanwhile: () => Promise<void>) {
      await instance.close();
      await meanwhile();
      instance = await startInstance();
      balancer.redirect(instance.port);
    },
    /** Starts a service with an empty cache. */
    startReceiver: async (
      gate: GateOptions<unknown> = {},
      more?: Partial<SessionClientOptions>,
    ) => {
      const clock = new ShiftedClock();
      const client = await connect("orders", { clock, ...more });
      const receive = gateOf(client, { clock, acceptDelegation: true, ...gate });
      async function outcome(headers: Headers): Promise<string> {
        const { validation } = await receive(headers);
        return validation.kind === "invalid" ? validation.outcome : validation.kind;
      }
      return { clock, client, outcome };
    },
  };
}

/** Each starts a Redis. Its `mark` returns a function that loses all writes after the mark. */
const LOSSES = {
  "a lossy failover": async () => {
    const primary = await deployment.startRedis();
    const replica = await deployment.startRedis({ replicaOf: primary });
    const endpoint = await deployment.startProxy(primary);
    async function mark() {
      await primary.admin.set("marker", "1");
      await primary.admin.wait(1, 0);
      await replica.admin.replicaof("NO", "ONE");
      return async () => {
        await primary.kill();
        endpoint.redirect(replica.port);
      };
    }
    return { url: endpoint.redisUrl, mark };
  },
  "a restore": async () => {
    const server = await deployment.startRedis();
    return { url: server.url, mark: () => backUp(server) };
  },
};

describe.each(Object.entries(LOSSES))("after %s", (_, startRedis) => {
  it.each(["keeps running", "restarts"])(
    "no receiver uses a signed session from before it, if the instance %s",
    async (instance) => {
      const { url, mark } = await startRedis();
      const configuration = {
        ...signing(),
        policies: { default: { max_sessions_per_subject: 0 } },
      };
      // The receivers wait for a Sync, which takes up to a third of the bound.
      const maxStalenessMs = 9_000;
      const system = await startGateway({ redis: { url }, configuration, maxStalenessMs });
      const { gateway, logIn, startReceiver } = system;
      const [warm, cold] = [await startReceiver(), await startReceiver()];
      const [live, early, { token }] = [await logIn(), await logIn(), await gateway.create(ADA)];
      const lose = await mark();
      for (let count = 0; count < 5; count += 1)
        await gateway.revoke({ token: (await gateway.create(ADA)).token });
      // These name revisions that Redis loses, and that are above those of the next revocations.
      const [late, lost] = [{ token, headers: await system.headersOf(token) }, await logIn()];
      const users = [live, early, late, lost];
      for (const { headers } of users) expect(await warm.outcome(headers)).toBe("valid");
      expect(usageOf(warm.client)).toEqual({ used: 4, misses: 0 });
      const before = (await system.sync()).heads;

      await (instance === "restarts" ? system.restart(lose) : lose());
      await eventually(async () => {
        const { heads } = await system.sync();
        return before.every((old, at) => (heads[at]?.generation ?? 0n) > old.generation);
      });
      const revoker = await system.connect("gateway");
      for (const user of [early, late]) await revoker.revoke({ token: user.token });
      for (const { clock } of [warm, cold]) clock.shiftMs += maxStalenessMs;
      for (const { client } of [warm, cold])
        await eventually(() => client.status().state === "fresh");

      const started = await startReceiver();
      for (const { outcome } of [warm, cold, started]) {
        const outcomes = await Promise.all(users.map(({ headers }) => outcome(headers)));
        expect(outcomes).toEqual(["valid", "revoked", "revoked", "not-found"]);
      }
      expect([warm, cold].map(({ client }) => usageOf(client).used)).toEqual([4, 0]);
      // It has looked back at the two logouts (P-173), and needs no call to reject them.
      expect(usageOf(started.client)).toEqual({ used: 0, misses: 2, "other-generation": 2 });
    },
  );
});

describe("in a cluster in which one partition's clock is a minute fast", async () => {
  const cluster = await suiteDeployment().startRedis({ topology: "cluster" });
  const own = subjectPartition("acme", ADA.subject);

  /** Sets the stored time of each partition ahead of the real time. It continues from there. */
  async function setClocks(aheadSeconds: (partition: number) => number): Promise<void> {
    const keys = createKeySpace(deployment.namespace);
    for (let partition = 0; partition < PARTITION_COUNT; partition += 1) {
      const [head, nowMs] = [keys.head(partition), Date.now() + 1_000 * aheadSeconds(partition)];
      await Promise.any(cluster.servers.map(({ admin }) => admin.hset(head, "now", nowMs)));
    }
  }

  // A token expires on the slowest clock, which the last case sets right.
  it.each([
    { expires: "session", side: "fast", elapsedS: 301, slowS: 301 },
    { expires: "session", side: "slow", elapsedS: 301, slowS: 301 },
    { expires: "token", side: "slow", elapsedS: 301, slowS: 301 },
    { expires: "token", side: "fast", elapsedS: 241, slowS: 301 },
  ])(
    "a $expires on the $side side is not accepted after its five minutes",
    async ({ expires, side, elapsedS, slowS }) => {
      const fast = side === "fast" ? own : (own + PARTITION_COUNT / 2) % PARTITION_COUNT;
      const configuration =
        expires === "token"
          ? signing({ header_lifetime: "5m" })
          : { ...signing(), policies: { default: { absolute_timeout: "5m", idle_timeout: "0s" } } };
      const system = await startGateway({ redis: { url: cluster.url }, configuration });
      await setClocks((partition) => (partition === fast ? 60 : 0));
      const { storeTime } = await system.sync();
      const aheadS = Number(storeTime?.seconds) - Date.now() / 1_000;
      const [warm, cold] = [await system.startReceiver(), await system.startReceiver()];
      const { headers } = await system.logIn();
      expect(await warm.outcome(headers)).toBe("valid");
      expect(usageOf(warm.client)).toEqual({ used: 1, misses: 0 });

      await setClocks((partition) => (partition === fast ? 60 + elapsedS : slowS));
      for (const { clock } of [warm, cold]) clock.shiftMs += 1_000 * elapsedS;
      // This Sync lets the instance read every partition's clock.
      const started = await system.startReceiver();

      for (const { client, outcome } of [started, warm, cold]) {
        expect(await outcome(headers)).toBe("expired-absolute");
        expect(usageOf(client)).toMatchObject({ misses: 1, expired: 1 });
      }
      expect(aheadS).toBeGreaterThan(30);
    },
  );
});

it("a receiver with maxStaleOnErrorMs serves a user whom it has never seen while Redis stalls", async () => {
  const server = await deployment.startRedis();
  const { gateway, logIn, startReceiver } = await startGateway({ redis: { url: server.url } });
  const stale = { maxStaleOnErrorMs: 4 * L_MS };
  const impatient = { deadlineMs: 200 };
  const [orders, strict] = [
    await startReceiver(stale, impatient),
    await startReceiver({}, impatient),
  ];
  const [live, other, loggedOut] = [await logIn(), await logIn(), await logIn()];
  const isNotified = new Promise((resolve) => orders.client.onRevoked(resolve));
  await gateway.revoke({ token: loggedOut.token });
  await isNotified;
  const started = await startReceiver(stale, impatient);

  server.pause();
  deployment.defer(server.resume.bind(server));
  for (const { clock } of [orders, strict, started]) clock.shiftMs += L_MS;

  const tokenAlone = { authorization: live.headers["authorization"] ?? "" };
  expect(await orders.outcome(tokenAlone)).toBe("unavailable");
  expect(await orders.outcome(live.headers)).toBe("stale");
  expect(await orders.outcome(loggedOut.headers)).toBe("revoked");
  expect(await strict.outcome(live.headers)).toBe("unavailable");
  // This receiver has started after the logout, and has looked back at it (P-173).
  expect(await started.outcome(loggedOut.headers)).toBe("revoked");
  expect(await started.outcome(live.headers)).toBe("stale");
  expect(usageOf(started.client)).toEqual({ used: 1, misses: 1 });
  orders.clock.shiftMs += 3 * L_MS;
  expect(await orders.outcome(other.headers)).toBe("unavailable");
});

it("the Redis Enterprise mode issues no signed session and delivers no keys", async () => {
  const ordinary = await startGateway({ redis: { url: (await deployment.startRedis()).url } });
  const { url } = await (await EnterpriseRedis.start(deployment)).endpoint();
  const log = new CollectedLog();
  const system = await startGateway({ redis: { url, enterprise, dangerousRedis: false }, log });
  const { client, outcome } = await system.startReceiver();

  const { headers } = await system.logIn();

  expect(Object.keys(headers)).toEqual(["authorization", "coatcheck-forwarded"]);
  expect((await ordinary.sync()).signedSessionKeys?.keys).toHaveLength(1);
  const { signedSessionKeys, storeTime } = await system.sync();
  expect([signedSessionKeys, storeTime]).toEqual([undefined, undefined]);
  expect(log.entries.filter(({ message }) => message.includes("signed_sessions"))).toMatchObject([
    { level: "warn" },
  ]);
  const old = (await ordinary.logIn()).headers;
  expect(await outcome(old)).toBe("not-found");
  expect(await outcome(headers)).toBe("valid");
  expect(usageOf(client)).toEqual({ used: 0, misses: 2, "no-key": 1 });
});
