// Delegation tokens while an instance of a release runs beside a current one.

import type { SessionClientOptions } from "@coatcheck/client";
import type * as ForHttp from "@coatcheck/client/http";
import { DelegateSessionRequest, ValidationOutcome } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { invoke, type SessionApi } from "../kit/clients/session-api.ts";
import {
  countCalls,
  delegated,
  delegatingConfiguration,
  gateOf,
  rotated,
} from "../kit/deployment/delegation.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { freePort } from "../kit/process/free-port.ts";
import { eventually } from "../kit/time/eventually.ts";
import { ShiftedClock } from "../kit/time/shifted-clock.ts";
import { Build, CURRENT, PATIENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const { VALID, ROTATED } = ValidationOutcome;
const ACCEPT = { acceptDelegation: true };
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function startBoth(release: string) {
  const { delegation } = delegatingConfiguration();
  const configuration = {
    delegation,
    limits: PATIENT,
    policies: { default: { rotation_grace: "0s" } },
  };
  const metricsAddress = `127.0.0.1:${await freePort()}`;
  const env = {
    COATCHECK_METRICS_LISTEN: metricsAddress,
    COATCHECK_CONFIG: deployment.configurationFile(configuration).path,
  };
  const instances = {
    older: { ...(await new Build(release).serveRedis(deployment, url, env)), metricsAddress },
    current: await deployment.startAuthority({
      redis: { url },
      configuration,
      metricsListen: { host: "127.0.0.1", port: 0 },
    }),
  };
  const [older, current] = [deployment.sdk(instances.older), deployment.sdk(instances.current)];
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current, instances };
}

/** Connects the SDK of each build to the instance of each. */
async function connectAll(release: string, more: Partial<SessionClientOptions> = {}) {
  const { instances } = await startBoth(release);
  const ends = [];
  for (const build of [new Build(release), CURRENT]) {
    const http = await build.loadAdapter<typeof ForHttp>("http");
    for (const instance of Object.values(instances)) {
      const client = await build.connect(deployment, instance, more);
      const admit = gateOf(client, ACCEPT, http.SessionGate);
      ends.push({ client, http, admit });
    }
  }
  return { instances, ends };
}

function exchange({ client }: SessionApi, request: Partial<DelegateSessionRequest>) {
  const defaults = DelegateSessionRequest.create({ tenantId: "acme", audience: ["orders"] });
  return invoke(client.delegateSession.bind(client), { ...defaults, forHeader: true, ...request });
}

it.each(SUPPORTED)(
  "an instance of release $name and a current one verify and end each other's tokens",
  async ({ name }) => {
    const { older, current } = await startBoth(name);

    for (const [issuer, receiver] of [
      [older, current],
      [current, older],
    ] as const) {
      const { token } = await issuer.create({ subject: "ada" });
      const job = await delegated(issuer, token, { binding: {} });
      const periodic = await rotated(receiver, token, "periodic");
      expect(await receiver.validate(job, ACCEPT)).toMatchObject({ session: { subject: "ada" } });

      const raised = await rotated(receiver, periodic, "privilege-change");
      expect(await issuer.validate(job, ACCEPT)).toMatchObject({ outcome: "rotated" });

      const later = await delegated(issuer, raised, { binding: {} });
      await receiver.revoke({ token: raised });
      expect(await issuer.validate(later, ACCEPT)).toMatchObject({ outcome: "revoked" });
    }
  },
);

it.each(SUPPORTED)(
  "gateways, services and instances of release $name and current ones work in every combination",
  async ({ name }) => {
    const { ends } = await connectAll(name);

    for (const { client, http, admit } of ends) {
      const { token } = await client.create({ subject: "ada" });
      const connection = await admit({ authorization: `Bearer ${token.reveal()}` });
      // The second exchange tries the stream.
      await http.delegationHeaders(connection, { audience: ["billing"] });
      const headers = await http.delegationHeaders(connection, { audience: ["orders"] });
      for (const service of ends)
        expect((await service.admit(headers)).session?.subject).toBe("ada");

      const next = await rotated(client, token.reveal(), "periodic");
      expect(await http.delegationHeaders(connection, { audience: ["orders"] })).toEqual(headers);

      await client.revoke({ token: next });
      for (const service of ends)
        await eventually(async () => (await service.admit(headers)).session === undefined);
    }
  },
);

it.each(SUPPORTED)(
  "an instance of release $name and a current one agree on header tokens, key names and proofs",
  async ({ name }) => {
    const { older, instances } = await startBoth(name);

    for (const [{ api: first }, { api: second }] of [
      [instances.older, instances.current],
      [instances.current, instances.older],
    ] as const) {
      const { token } = await first.create();
      const { tokenProof } = await first.validate(token, { wantsProof: true });
      const { delegationToken, delegationKey } = await exchange(first, { token });
      expect(await exchange(second, { token })).toMatchObject({ delegationToken, delegationKey });
      expect((await second.sync()).delegationKeys).toEqual([delegationKey]);
      expect(await second.validate("", { delegationToken })).toMatchObject({ delegationKey });

      const next = await rotated(older, token, "periodic");
      expect((await exchange(second, { token })).outcome).toBe(ROTATED);
      expect((await second.validate(token, { tokenProof })).outcome).toBe(VALID);
      expect(await exchange(second, { token, tokenProof })).toMatchObject({ delegationToken });

      await rotated(older, next, "privilege-change");
      expect((await exchange(second, { token, tokenProof })).outcome).toBe(ROTATED);
    }
  },
);

it.each(SUPPORTED)(
  "SDKs of release $name and current ones reuse a header token while either's Syncs list its key",
  async ({ name }) => {
    const clock = new ShiftedClock();
    const { instances, ends } = await connectAll(name, { clock });
    const { token } = await instances.older.api.create();
    async function callAllServices(): Promise<number[]> {
      for (const { http, admit } of ends) {
        const request = await admit({ authorization: `Bearer ${token}` });
        const headers = await http.delegationHeaders(request, { audience: ["orders"] });
        for (const service of ends)
          expect((await service.admit(headers)).session?.subject).toBe("alice");
      }
      return await Promise.all(
        Object.values(instances).map(({ metricsAddress = "" }) => countCalls({ metricsAddress })),
      );
    }
    const counts = await callAllServices();
    expect(counts).not.toContain(0);

    // Without the list, a key's confirmation lasts 60 s.
    clock.shiftMs = 61_000;
    for (const { client } of ends)
      await eventually(() => (client.status().syncAgeMs ?? Infinity) < clock.shiftMs);

    expect(await callAllServices()).toEqual(counts);
  },
);

it("a session of release 12c9e9ef has no token family until it is rotated", async () => {
  const older = await new Build("12c9e9ef").serveRedis(deployment, url);
  const { token } = await eventually(() => older.api.create());
  await older.child.kill("SIGTERM");
  const configuration = { delegation: delegatingConfiguration().delegation, limits: PATIENT };
  const current = deployment.sdk(
    await deployment.startAuthority({ redis: { url }, configuration }),
  );
  await current.ready();

  await expect(delegated(current, token)).rejects.toThrow(/token family.*older release/);

  const next = await rotated(current, token, "privilege-change");
  expect((await current.validate(await delegated(current, next), ACCEPT)).kind).toBe("valid");
});
