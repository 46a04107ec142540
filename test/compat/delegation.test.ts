// Delegation tokens while an instance of a release runs beside a current one.

import type * as ForHttp from "@coatcheck/client/http";
import { expect, it } from "vitest";

import {
  delegated,
  delegatingConfiguration,
  gateOf,
  rotated,
} from "../kit/deployment/delegation.js";
import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, CURRENT, PATIENT } from "./support/build.js";
import { fleetOf, fleetsBefore, fleetsSince } from "./support/fleets.js";
import { isSince } from "./support/releases.js";

const ACCEPT = { acceptDelegation: true };
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function startBoth(release: string) {
  const { delegation } = delegatingConfiguration();
  const configuration = {
    delegation,
    limits: PATIENT,
    policies: { default: { rotation_grace: "0s" } },
  };
  const env = isSince(release, "89ad1710")
    ? { COATCHECK_CONFIG: deployment.configurationFile(configuration).path }
    : {};
  const instances = {
    older: await new Build(release).serveRedis(deployment, url, env),
    current: await deployment.startAuthority({ redis: { url }, configuration }),
  };
  const [older, current] = [deployment.sdk(instances.older), deployment.sdk(instances.current)];
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current, instances };
}

it.each(fleetsBefore("89ad1710"))(
  "an instance of release $name cannot tell, and its revocation ends the token",
  async ({ name }) => {
    const { older, current } = await startBoth(name);
    const { token } = await current.create({ subject: "ada" });
    const job = await delegated(current, token);

    expect(await older.validate(job, ACCEPT)).toEqual({
      kind: "unavailable",
      reason: "not-implemented",
    });
    await expect(delegated(older, token)).rejects.toMatchObject({ reason: "not-implemented" });
    await older.revoke({ token });

    expect(await current.validate(job, ACCEPT)).toMatchObject({ outcome: "revoked" });
  },
);

it.each(fleetsSince("89ad1710"))(
  "an instance of release $name and a current one verify and end each other's tokens",
  async ({ name }) => {
    const { older, current } = await startBoth(name);

    for (const [issuer, receiver] of [
      [older, current],
      [current, older],
    ] as const) {
      const { token } = await issuer.create({ subject: "ada" });
      const job = await delegated(issuer, token);
      const periodic = await rotated(receiver, token, "periodic");
      expect(await receiver.validate(job, ACCEPT)).toMatchObject({ session: { subject: "ada" } });

      const raised = await rotated(receiver, periodic, "privilege-change");
      expect(await issuer.validate(job, ACCEPT)).toMatchObject({ outcome: "rotated" });

      const later = await delegated(issuer, raised);
      await receiver.revoke({ token: raised });
      expect(await issuer.validate(later, ACCEPT)).toMatchObject({ outcome: "revoked" });
    }
  },
);

it.each(fleetsSince("89ad1710"))(
  "gateways, services and instances of release $name and current ones work in every combination",
  async ({ name }) => {
    const { instances } = await startBoth(name);
    const ends = [];
    for (const [sdk, build] of Object.entries({ older: new Build(name), current: CURRENT })) {
      const { createSessionClient } = await build.loadSdk();
      const http = await build.loadAdapter<typeof ForHttp>("http");
      for (const [instance, { address: target }] of Object.entries(instances)) {
        const options = { target, tenantId: "acme", clientName: "test", ...LONG_TIMING.client };
        const client = deployment.use(
          createSessionClient({ ...options, credentials: "plaintext" }),
        );
        await client.ready();
        const admit = gateOf(client, ACCEPT, http.SessionGate);
        ends.push({ isCurrent: sdk === "current" && instance === "current", client, http, admit });
      }
    }

    for (const { isCurrent, client, http, admit } of ends) {
      const { token } = await client.create({ subject: "ada" });
      const connection = await admit({ authorization: `Bearer ${token.reveal()}` });
      // The second exchange tries the stream.
      await http.delegationHeaders(connection, { audience: ["billing"] });
      const headers = await http.delegationHeaders(connection, { audience: ["orders"] });
      for (const service of ends)
        expect((await service.admit(headers)).session?.subject).toBe("ada");

      const next = await rotated(client, token.reveal(), "periodic");
      const later = http.delegationHeaders(connection, { audience: ["orders"] });
      if (isCurrent) expect(await later).toEqual(headers);
      else await expect(later).rejects.toMatchObject({ status: 401, code: "rotated" });

      await client.revoke({ token: next });
      for (const service of ends)
        await eventually(async () => (await service.admit(headers)).session === undefined);
    }
  },
);

it.each(fleetOf("12c9e9ef"))(
  "a session of release $name has no token family until it is rotated",
  async ({ name }) => {
    const { older, current } = await startBoth(name);
    const { token } = await older.create({ subject: "ada" });

    await expect(delegated(current, token)).rejects.toThrow(/token family.*older release/);

    const next = await rotated(current, token, "privilege-change");
    expect((await current.validate(await delegated(current, next), ACCEPT)).kind).toBe("valid");
  },
);
