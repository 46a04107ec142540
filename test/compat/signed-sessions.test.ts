// Signed sessions while SDKs and an instance of the last release without them run beside current ones.

import type * as ForHttp from "@coatcheck/client/http";
import { expect, it } from "vitest";

import { ADA, CALLERS, delegatingConfiguration, gateOf } from "../kit/deployment/delegation.js";
import { CHAIN, SIGNED_HEADER, usageOf } from "../kit/deployment/signed-sessions.js";
import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { freePort } from "../kit/process/free-port.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, CURRENT, PATIENT } from "./support/build.js";
import { fleetOf, runsPart } from "./support/fleets.js";

const FLEET = fleetOf("e32ebbd9");
/** For a test that waits for seconds, which `.ci/run` leaves to `.ci/run integration`. */
const SLOW_FLEET = runsPart("middle") ? [{ name: "e32ebbd9" }] : [];
const AGES = ["older", "current"] as const;
const SIGNING = { signed_sessions: true };
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

type Age = (typeof AGES)[number];
type End = Awaited<ReturnType<typeof connect>>;

function configurationWith(delegation: object) {
  return { ...delegatingConfiguration(undefined, undefined, delegation), limits: PATIENT };
}

/** Starts two instances on one Redis. Only the current one knows the setting. */
async function startBoth(release: string, { maxStalenessMs } = LONG_TIMING.authority) {
  const env = {
    COATCHECK_CONFIG: deployment.configurationFile(configurationWith({})).path,
    COATCHECK_MAX_STALENESS: String(maxStalenessMs),
  };
  const instances = {
    older: await new Build(release).serveRedis(deployment, url, env),
    current: await deployment.startAuthority({
      redis: { url },
      maxStalenessMs,
      configuration: configurationWith(SIGNING),
    }),
  };
  return { instances, sdks: { older: new Build(release), current: CURRENT } };
}

async function connect(sdk: Build, { address }: { address: string }, name: keyof typeof CALLERS) {
  const { createSessionClient } = await sdk.loadSdk();
  const http = await sdk.loadAdapter<typeof ForHttp>("http");
  const options = { target: address, tenantId: "acme", clientName: name, ...LONG_TIMING.client };
  const client = deployment.use(
    createSessionClient({ ...options, credentials: "plaintext", serviceKey: CALLERS[name].key }),
  );
  await client.ready();
  const admit = gateOf(client, { acceptDelegation: name !== "gateway" }, http.SessionGate);
  return { client, http, admit };
}

async function logIn({ client, http, admit }: End, subject: string) {
  const token = (await client.create({ ...ADA, subject })).token.reveal();
  const request = await admit({ authorization: `Bearer ${token}` });
  return { token, headers: await http.delegationHeaders(request, CHAIN) };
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

async function untilRevoked({ admit }: End, headers: Record<string, string>): Promise<void> {
  await eventually(async () => {
    expect((await admit(headers)).validation).toMatchObject({ outcome: "revoked" });
    return true;
  });
}

it.each(FLEET)(
  "SDKs and instances of release $name and current ones work in every position of a chain",
  async ({ name }) => {
    const { instances, sdks } = await startBoth(name);
    const pairs = AGES.flatMap((sdk) => AGES.map((instance) => ({ sdk, instance })));
    async function connectAll(caller: keyof typeof CALLERS) {
      return await Promise.all(
        pairs.map(async ({ sdk, instance }) => ({
          ...(await connect(sdks[sdk], instances[instance], caller)),
          name: `${sdk} SDK at ${instance} instance`,
          forwards: sdk === "current",
          isCurrent: sdk === "current" && instance === "current",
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

      const isSigned = [gateway.isCurrent, gateway.isCurrent && first.forwards];
      expect(
        [headers, atFirst.forwarded].map((each) => SIGNED_HEADER in each),
        subject,
      ).toEqual(isSigned);
      expect([atFirst.result, atSecond.result]).toEqual(
        [first, second].map(({ isCurrent }, hop) => {
          return { subject, role: "admin", calls: isCurrent && isSigned[hop] === true ? 0 : 1 };
        }),
      );
      await gateway.client.revoke({ token });
      await untilRevoked(first, headers);
      await untilRevoked(second, atFirst.forwarded);
    }
  },
);

it.each(SLOW_FLEET)(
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
    // The older instance signs nothing, and its Syncs report no time for another's signed session.
    expect([await callsFor(gateway), await callsFor(signer)]).toEqual([1, 1]);
    for (const { token } of [early, late]) await gateway.client.revoke({ token });
    expect((await orders.admit(early.headers)).validation).toMatchObject({ outcome: "revoked" });

    await moveTo("current");
    expect(await callsFor(gateway)).toBe(0);
    for (const service of [orders, await connect(CURRENT, balancer, "orders")])
      expect((await service.admit(late.headers)).validation).toMatchObject({ outcome: "revoked" });
    expect(usageOf(orders.client).used).toBe(2);
  },
);

it.each(FLEET)(
  "an instance of release $name refuses to start with signed_sessions, and rejects its reload",
  async ({ name }) => {
    const older = new Build(name);
    const file = deployment.configurationFile(configurationWith({}));
    const running = await older.serve(deployment, { COATCHECK_CONFIG: file.path });

    file.write(configurationWith(SIGNING));

    const { child } = running;
    await eventually(() => (child.stdout + child.stderr).includes("file was rejected"));
    const { headers } = await logIn(await connect(CURRENT, running, "gateway"), "ada");
    expect(Object.keys(headers)).toEqual(["authorization", "coatcheck-forwarded"]);
    for (const value of [true, false]) {
      const env = {
        COATCHECK_CONFIG: deployment.configurationFile(
          configurationWith({ signed_sessions: value }),
        ).path,
        COATCHECK_LISTEN: `127.0.0.1:${await freePort()}`,
      };
      const refused = deployment.adopt(older.start(["serve"], env));
      expect(await refused.exited).toMatchObject({ code: 2 });
      expect(refused.stderr).toContain("unknown key delegation.signed_sessions");
    }
  },
);
