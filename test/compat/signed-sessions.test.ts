// Signed sessions while the SDKs, the edge and an instance of a release run beside current ones.

import type * as ForHttp from "@coatcheck/client/http";
import { expect, it } from "vitest";

import {
  ADA,
  CALLERS,
  countCalls,
  delegatingConfiguration,
  gateOf,
} from "../kit/deployment/delegation.ts";
import { CHAIN, SIGNED_HEADER } from "../kit/deployment/signed-sessions.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { freePort } from "../kit/process/free-port.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT, PATIENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const AGES = ["older", "current"] as const;
/** An attribute whose signed session is close to the limit of 4,096 characters. */
const LARGE = "x".repeat(2_400);
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

type Age = (typeof AGES)[number];
type End = Awaited<ReturnType<typeof connect>>;

/** Starts two instances on one Redis, which both sign sessions. */
async function startBoth(release: string, { maxStalenessMs } = LONG_TIMING.authority) {
  const configuration = {
    ...delegatingConfiguration(undefined, undefined, { signed_sessions: true }),
    limits: PATIENT,
  };
  const metricsAddress = `127.0.0.1:${await freePort()}`;
  const env = {
    COATCHECK_METRICS_LISTEN: metricsAddress,
    COATCHECK_CONFIG: deployment.configurationFile(configuration).path,
    COATCHECK_MAX_STALENESS: String(maxStalenessMs),
  };
  const instances = {
    older: await new Build(release).serveRedis(deployment, url, env),
    current: await deployment.startAuthority({
      redis: { url },
      maxStalenessMs,
      configuration,
      metricsListen: { host: "127.0.0.1", port: 0 },
    }),
  };
  /** Returns the validations and exchanges that each instance serves during an action. */
  async function callsDuring(action: () => Promise<unknown>): Promise<Record<Age, number>> {
    const [older, current] = [
      await countCalls({ metricsAddress }),
      await countCalls(instances.current),
    ];
    await action();
    return {
      older: (await countCalls({ metricsAddress })) - older,
      current: (await countCalls(instances.current)) - current,
    };
  }
  return { instances, callsDuring, sdks: { older: new Build(release), current: CURRENT } };
}

async function connect(sdk: Build, { address }: { address: string }, name: keyof typeof CALLERS) {
  const http = await sdk.loadAdapter<typeof ForHttp>("http");
  const client = await sdk.connect(
    deployment,
    { address },
    { clientName: name, serviceKey: CALLERS[name].key },
  );
  const admit = gateOf(client, { acceptDelegation: name !== "gateway" }, http.SessionGate);
  return { client, http, admit };
}

async function logIn(gateway: End, subject: string, notes = "") {
  const attributes = { ...ADA.attributes, notes };
  const token = (await gateway.client.create({ ...ADA, subject, attributes })).token.reveal();
  return { token, headers: await headersFor(gateway, token) };
}

async function headersFor({ http, admit }: End, token: string) {
  return await http.delegationHeaders(await admit({ authorization: `Bearer ${token}` }), CHAIN);
}

/** Returns what a service made of a request, and the headers that it passes on. */
async function receive({ client, http, admit }: End, headers: Record<string, string>) {
  const before = client.status().counters.misses;
  const request = await admit(headers);
  const { subject, attributes } = request.session ?? {};
  const calls = client.status().counters.misses - before;
  const result = { subject, role: attributes?.get("role"), calls };
  return { result, forwarded: http.forwardingHeaders(request) };
}

/** Changes a new user's role in a request. No service may need a call, before or after that. */
async function promoteNewUser({ client, http, admit }: End, services: readonly End[]) {
  const request = await admit({
    authorization: `Bearer ${(await client.create(ADA)).token.reveal()}`,
  });
  async function expectRole(role: string): Promise<void> {
    const headers = await http.delegationHeaders(request, CHAIN);
    for (const service of services)
      expect((await receive(service, headers)).result).toEqual({ subject: "ada", role, calls: 0 });
  }
  await expectRole("admin");
  await request.update({ set: { role: "owner" } });
  await expectRole("owner");
}

async function untilRevoked({ admit }: End, headers: Record<string, string>): Promise<void> {
  await eventually(async () => {
    expect((await admit(headers)).validation).toMatchObject({ outcome: "revoked" });
    return true;
  });
}

it.each(SUPPORTED)(
  "SDKs and instances of release $name and current ones work in every position of a chain",
  async ({ name }) => {
    const { instances, sdks } = await startBoth(name);
    const pairs = AGES.flatMap((sdk) => AGES.map((instance) => ({ sdk, instance })));
    async function connectAll(caller: keyof typeof CALLERS) {
      return await Promise.all(
        pairs.map(async ({ sdk, instance }) => ({
          ...(await connect(sdks[sdk], instances[instance], caller)),
          name: `${sdk} SDK at ${instance} instance`,
        })),
      );
    }
    const gateways = await connectAll("gateway");
    const [firsts, seconds] = [await connectAll("orders"), await connectAll("billing")];
    const chains = gateways.flatMap((gateway) =>
      firsts.flatMap((first) => seconds.map((second) => [gateway, first, second] as const)),
    );

    for (const [gateway, first, second] of chains) {
      const subject = [gateway, first, second].map((end) => end.name).join(" > ");
      const { token, headers } = await logIn(gateway, subject);
      const atFirst = await receive(first, headers);
      const atSecond = await receive(second, atFirst.forwarded);

      expect(
        [headers, atFirst.forwarded].map((each) => SIGNED_HEADER in each),
        subject,
      ).toEqual([true, true]);
      for (const { result } of [atFirst, atSecond])
        expect(result).toEqual({ subject, role: "admin", calls: 0 });
      await gateway.client.revoke({ token });
      await untilRevoked(first, headers);
      await untilRevoked(second, atFirst.forwarded);
    }
  },
);

it.each(SUPPORTED)(
  "a gateway saves its exchanges if it or its instance is of release $name, and any service uses the result",
  async ({ name }) => {
    const { instances, sdks, callsDuring } = await startBoth(name);
    const pairs = AGES.flatMap((sdk) => AGES.map((instance) => ({ sdk, instance })));
    const services = await Promise.all(
      pairs.map(({ sdk, instance }) => connect(sdks[sdk], instances[instance], "orders")),
    );
    const calls: Record<string, number> = {};

    for (const { sdk, instance } of pairs) {
      const gateway = await connect(sdks[sdk], instances[instance], "gateway");
      // The gateway learns its audience from the first miss and the first update.
      await promoteNewUser(gateway, services);
      const counted = await callsDuring(() => promoteNewUser(gateway, services));
      calls[`${sdk} SDK at ${instance} instance`] = counted.older + counted.current;
    }

    // One validation, and no exchange before or after the update.
    expect(calls).toEqual({
      "older SDK at older instance": 1,
      "older SDK at current instance": 1,
      "current SDK at older instance": 1,
      "current SDK at current instance": 1,
    });
  },
);

it.each(SUPPORTED)(
  "a current gateway behind a balancer makes no exchange at an instance of release $name either",
  async ({ name }) => {
    const { instances, sdks, callsDuring } = await startBoth(name);
    const balancer = await deployment.startProxy(instances.current);
    const gateway = await connect(CURRENT, balancer, "gateway");
    const services = await Promise.all(
      AGES.map((age) => connect(sdks[age], instances[age], "orders")),
    );
    await promoteNewUser(gateway, services);
    const calls = [];

    for (const age of [...AGES, ...AGES]) {
      balancer.redirect(instances[age].port);
      await eventually(() => gateway.client.list("ada"));
      calls.push(await callsDuring(() => promoteNewUser(gateway, services)));
    }

    const [atOlder, atCurrent] = [
      { older: 1, current: 0 },
      { older: 0, current: 1 },
    ];
    expect(calls).toEqual([atOlder, atCurrent, atOlder, atCurrent]);
  },
);

it.each(SUPPORTED)(
  "SDKs and instances of release $name and current ones accept each other's large signed sessions",
  async ({ name }) => {
    const { instances, sdks } = await startBoth(name);

    for (const [sender, receiver] of [
      ["older", "current"],
      ["current", "older"],
    ] as const) {
      const gateway = await connect(sdks[sender], instances[receiver], "gateway");
      const orders = await connect(sdks[receiver], instances[sender], "orders");
      const { token, headers } = await logIn(gateway, "ada", LARGE);

      expect(headers[SIGNED_HEADER]?.length).toBeGreaterThan(3_500);
      expect(await receive(orders, headers)).toEqual({
        result: { subject: "ada", role: "admin", calls: 0 },
        forwarded: headers,
      });
      await gateway.client.revoke({ token });
      await untilRevoked(orders, headers);
    }
  },
);

it.each(SUPPORTED)(
  "current SDKs move from a current instance to one of release $name, and back",
  async ({ name }) => {
    // Each move waits for a Sync, which takes up to a third of the bound.
    const { instances } = await startBoth(name, { maxStalenessMs: 9_000 });
    const balancer = await deployment.startProxy(instances.current);
    const signer = await connect(CURRENT, instances.current, "gateway");
    const gateway = await connect(CURRENT, balancer, "gateway");
    const orders = await connect(CURRENT, balancer, "orders");
    /** Returns once the service has a lease that the instance granted. */
    async function moveTo(age: Age): Promise<void> {
      balancer.redirect(instances[age].port);
      const movedMs = performance.now();
      await eventually(
        () => (orders.client.status().syncAgeMs ?? Infinity) < performance.now() - movedMs,
      );
      await eventually(() => gateway.client.list("ada"));
    }
    async function callsFor(issuer: End): Promise<number> {
      const { result } = await receive(orders, (await logIn(issuer, "ada")).headers);
      expect(result.subject).toBe("ada");
      return result.calls;
    }
    const [early, late] = [await logIn(gateway, "early"), await logIn(gateway, "late")];
    expect(await callsFor(gateway)).toBe(0);

    await moveTo("older");
    expect([await callsFor(gateway), await callsFor(signer)]).toEqual([0, 0]);
    for (const { token } of [early, late]) await gateway.client.revoke({ token });
    await untilRevoked(orders, early.headers);

    await moveTo("current");
    expect(await callsFor(gateway)).toBe(0);
    for (const service of [orders, await connect(CURRENT, balancer, "orders")])
      expect((await service.admit(late.headers)).validation).toMatchObject({ outcome: "revoked" });
  },
);

it.each(SUPPORTED)(
  "an edge of release $name and a current one accept and end either's sessions at either's instance",
  async ({ name }) => {
    const { instances, sdks } = await startBoth(name);
    const gateways = await Promise.all(
      AGES.map((age) => connect(sdks[age], instances[age], "gateway")),
    );
    const { path } = deployment.configurationFile({
      tenant: "acme",
      rules: { user: { accept_delegation: true } },
    });

    for (const [build, instance] of [
      [sdks.older, instances.current],
      [sdks.current, instances.older],
    ] as const) {
      const env = { COATCHECK_TARGET: instance.address, COATCHECK_SERVICE_KEY: CALLERS.orders.key };
      const edge = deployment.adopt(build.start(["edge", path, "--http", "127.0.0.1:0"], env));
      const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
      function ask(sent: Record<string, string>): Promise<Response> {
        const headers = { "user-agent": "Firefox", "x-forwarded-method": "GET", ...sent };
        return eventually(async () => {
          const response = await fetch(`http://${address}/v1/auth/user`, { headers });
          return response.status !== 503 && response;
        });
      }

      for (const [gateway, notes] of gateways.flatMap((each) =>
        ["", LARGE].map((size) => [each, size] as const),
      )) {
        const { token, headers } = await logIn(gateway, "ada", notes);
        const requests = [headers, { cookie: `__Host-session=${token}` }];
        for (const request of requests)
          expect((await ask(request)).headers.get("x-session-subject")).toBe("ada");

        await gateway.client.revoke({ token });
        for (const request of requests)
          await eventually(async () => (await ask(request)).status === 401);
      }
    }
  },
);
