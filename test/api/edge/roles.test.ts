import { silentLog } from "#server/base/log.ts";
import { expect, it } from "vitest";

import { callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { outcomeOf, startEdgeDeployment } from "./deployment.ts";

it("responds with 503 to a logout and logs a hint if the edge lacks the revoker role", async () => {
  const serviceKey = newServiceKey();
  const authority = await deployment.startAuthority({
    configuration: callersSection([
      { name: "edge", roles: ["validator"], tenants: "*", key: serviceKey },
    ]),
  });
  const hints: unknown[] = [];
  const { url, logIn } = await startEdgeDeployment(
    {},
    {
      authority: {
        target: authority.address,
        credentials: "plaintext",
        ...LONG_TIMING.client,
        serviceKey,
      },
      log: { ...silentLog, warn: ({ hint }) => hints.push(hint) },
    },
  );
  const headers = { cookie: `__Host-session=${await logIn()}` };

  const logout = fetch(`${url}/v1/logout/user`, { method: "POST", headers });

  expect(await outcomeOf(logout)).toBe("503 unavailable");
  expect(hints).toContainEqual(expect.stringContaining("logout also needs the role revoker"));
});
