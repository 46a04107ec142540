// Delegation tokens while an instance of a release runs beside a current one.

import { expect, it } from "vitest";

import { delegated, delegatingConfiguration, rotated } from "../kit/deployment/delegation.js";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { fleetOf, fleetsSince } from "./support/fleets.js";

const ACCEPT = { acceptDelegation: true };
const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

async function startBoth(release: string) {
  const configuration = { delegation: delegatingConfiguration().delegation };
  const older = deployment.sdk(await new Build(release).serveRedis(deployment, url));
  const current = deployment.sdk(
    await deployment.startAuthority({ redis: { url }, configuration }),
  );
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current };
}

it.each(fleetsSince("12c9e9ef"))(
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
