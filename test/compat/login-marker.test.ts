// Login markers while an instance of a release runs beside a current one.

import { expect, it } from "vitest";

import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

/** Starts an instance of the release and a current one, and returns a client of each. */
async function startBoth(release: string) {
  const older = deployment.sdk(await new Build(release).serveRedis(deployment, url));
  const current = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current };
}

it.each(SUPPORTED)(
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
