import { silentLog } from "#server/base/log.js";
import { startTestAuthority } from "@coatcheck/server/testing";
import { expect, it, onTestFinished } from "vitest";

import {
  callersSection,
  ConfigurationOnDisk,
  newServiceKey,
} from "../../kit/deployment/callers.js";
import { BOUND_MS, startWorld, verdict } from "./deployment.js";

it("responds with 503 to a logout and logs a hint if the edge lacks the revoker role", async () => {
  const serviceKey = newServiceKey();
  const file = new ConfigurationOnDisk(
    callersSection([{ name: "edge", roles: ["validator"], tenants: "*", key: serviceKey }]),
  );
  const authority = await startTestAuthority({
    configurationPath: file.path,
    maxStalenessMs: BOUND_MS,
    limits: { eventLoopDelayMaxMs: 0 },
  });
  onTestFinished(async () => {
    await authority.close();
    file.remove();
  });
  const hints: unknown[] = [];
  const { url, logIn } = await startWorld(
    {},
    {
      authority: {
        target: authority.address,
        credentials: "plaintext",
        deadlineMs: 30_000,
        serviceKey,
      },
      log: { ...silentLog, warn: ({ hint }) => hints.push(hint) },
    },
  );
  const headers = { cookie: `__Host-session=${await logIn()}` };

  const logout = fetch(`${url}/v1/logout/user`, { method: "POST", headers });

  expect(await verdict(logout)).toBe("503 unavailable");
  expect(hints).toContainEqual(expect.stringContaining("logout also needs the role revoker"));
});
