// Repeated logins while an instance of a release runs beside a current one. Each build checks a
// successor against the revocations that the other one wrote, including their device digests.

import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

it.each(SUPPORTED)(
  "an instance of release $name and a current one refuse a successor only on a revoked device",
  async ({ name }) => {
    const { url } = await deployment.startRedis({ config: { appendonly: "yes" } });
    const older = deployment.sdk(await new Build(name).serveRedis(deployment, url));
    const current = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
    await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
    const login = { subject: "ada", device: { id: "laptop" } };

    for (const [revoker, checker] of [
      [older, current],
      [current, older],
    ] as const) {
      async function logInAgainAfterRevoking(deviceId: string) {
        const { token } = await checker.create(login);
        const cause = { reason: "replaced", initiatingEntity: "user" } as const;
        const { revision: replacedAt } = await checker.revoke({ token }, cause);
        await revoker.revokeSubject("ada", { deviceId });
        return await checker.create({ ...login, predecessor: { token, replacedAt } });
      }

      expect((await logInAgainAfterRevoking("phone")).session.state).toBe("active");
      await expect(logInAgainAfterRevoking("laptop")).rejects.toMatchObject({
        reason: "session-not-live",
      });
    }
  },
);
