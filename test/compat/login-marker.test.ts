// Login markers while an instance of a release runs beside a current one.
// docs/operations/upgrading.md states these results.

import { expect, it } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.js";
import { eventually } from "../kit/time/eventually.js";
import { Build } from "./support/build.js";
import { fleetsBefore, fleetsSince } from "./support/fleets.js";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

/** Starts an instance of the release and a current one, and returns a client of each. */
async function startBoth(release: string) {
  const older = deployment.sdk(await new Build(release).serveRedis(deployment, url));
  const current = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current };
}

it.each(fleetsBefore("e436f6c3"))(
  "an instance of release $name stops a login with its revocation, and cannot check or issue a marker",
  async ({ name }) => {
    const { older, current } = await startBoth(name);
    const loginMarker = await current.beginLogin();

    await older.revokeSubject("ada");

    await expect(current.create({ subject: "ada", loginMarker })).rejects.toMatchObject({
      reason: "session-not-live",
    });
    const unchecked = { reason: "behind", metadata: new Map([["login_marker", "unchecked"]]) };
    await expect(older.create({ subject: "ada", loginMarker })).rejects.toMatchObject(unchecked);
    const login = { trigger: "login", bindSubject: "ada", loginMarker } as const;
    await expect(older.rotate((await older.create()).token, login)).rejects.toMatchObject(
      unchecked,
    );
    expect((await current.list("ada")).sessions).toEqual([]);
    await expect(older.beginLogin()).rejects.toMatchObject({ reason: "not-implemented" });
    await expect(older.updateSubject("ada", {})).rejects.toMatchObject({
      reason: "not-implemented",
    });
  },
);

it.each(fleetsSince("e436f6c3"))(
  "an instance of release $name and a current one check each other's markers",
  async ({ name }) => {
    const { older, current } = await startBoth(name);

    for (const [issuer, checker] of [
      [older, current],
      [current, older],
    ] as const) {
      const loginMarker = await issuer.beginLogin();
      await issuer.revokeSubject("ada");
      await issuer.updateSubject("bob", { set: { role: "guest" } });

      for (const [subject, cause] of [
        ["ada", "revoked"],
        ["bob", "changed"],
      ] as const) {
        await expect(checker.create({ subject, loginMarker })).rejects.toMatchObject({
          reason: "session-not-live",
          metadata: new Map([["login_marker", cause]]),
        });
      }
      expect((await checker.create({ subject: "cy", loginMarker })).session.subject).toBe("cy");
    }
  },
);
