// Delegation tokens while an instance of a release runs beside a current one.

import { expect, it } from "vitest";

import { delegated, delegatingConfiguration, rotated } from "../kit/deployment/delegation.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, PATIENT } from "./support/build.js";
import { fleetOf, fleetsBefore, fleetsSince } from "./support/fleets.js";
import { isSince } from "./support/releases.js";

const ACCEPT = { acceptDelegation: true };
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function startBoth(release: string) {
  const configuration = { delegation: delegatingConfiguration().delegation, limits: PATIENT };
  const env = isSince(release, "89ad1710")
    ? { COATCHECK_CONFIG: deployment.configurationFile(configuration).path }
    : {};
  const older = deployment.sdk(await new Build(release).serveRedis(deployment, url, env));
  const current = deployment.sdk(
    await deployment.startAuthority({ redis: { url }, configuration }),
  );
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current };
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
