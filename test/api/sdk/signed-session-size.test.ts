// The sizes that docs/reference/signed-sessions.md states.

import { delegationHeaders } from "@coatcheck/client/http";
import { providerLogin } from "@coatcheck/client/oidc";
import { expect, it } from "vitest";

import { largestHeaders } from "../../kit/deployment/largest-headers.ts";
import { CHAIN, startSigning, usageOf } from "../../kit/deployment/signed-sessions.ts";

const USER_AGENT = "Mozilla/5.0 ".padEnd(120, "x");
const [USER_ID, OTHER_ID] = ["1".repeat(36), "2".repeat(36)];

it.for([
  { login: "a password", hasProvider: false, bytes: 2_400 },
  { login: "OpenID Connect", hasProvider: true, bytes: 2_200 },
])("about $bytes bytes of attributes fit after a login with $login", async (row) => {
  const started = await startSigning();
  const { admit, clock, gateway, replica } = started;
  const { client, admit: receive } = await replica();
  const provider = providerLogin({
    iss: `https://login.microsoftonline.com/${OTHER_ID}/v2.0`,
    ...{ aud: OTHER_ID, sub: USER_ID, sid: OTHER_ID, iat: clock.wallMs() / 1_000 },
  });
  const { session, token } = await gateway.create({
    ...{ subject: USER_ID, aal: 1, amr: ["pwd"], authenticatedAtMs: clock.wallMs() },
    device: { userAgent: USER_AGENT, ipAddress: "203.0.113.100", id: OTHER_ID },
    ...(row.hasProvider && { provider }),
  });
  async function headersOf() {
    return await delegationHeaders(await admit(token, "GET", USER_AGENT), CHAIN);
  }

  const { headers, bytes } = await largestHeaders({ ...started, session, headersOf });

  // An attribute also takes its name and 7 bytes.
  expect(bytes + "notes".length + 7).toBeGreaterThanOrEqual(row.bytes);
  expect(bytes).toBeLessThan(row.bytes + 50);
  expect((await receive(headers)).session?.attributes.get("notes")).toHaveLength(bytes);
  expect(usageOf(client)).toEqual({ used: 1, misses: 0 });
});
