import { ProviderLogin, RevocationReason, RevokeProviderSessionsRequest } from "@coatcheck/proto";

import { invoke, type SessionApi } from "./session-api.ts";

/** Returns the claims of a token that the provider issued `second` seconds after a fixed time. */
export function claims(overrides: Partial<ProviderLogin>, second = 0): ProviderLogin {
  return ProviderLogin.create({
    issuer: "https://id.example.com",
    clientId: "shop",
    issuedAt: { seconds: BigInt(1_700_000_000 + second), nanos: 0 },
    ...overrides,
  });
}

/** Applies a provider's logout, and returns the ids of the matching sessions. */
export async function revokeProvider(
  { client }: SessionApi,
  logout: ProviderLogin | undefined,
  tenantId = "acme",
): Promise<string[]> {
  const reason = RevocationReason.USER_LOGOUT;
  const { sessions } = await invoke(
    client.revokeProviderSessions.bind(client),
    RevokeProviderSessionsRequest.create({ tenantId, logout, reason }),
  );
  return sessions.map(({ sessionId }) => sessionId);
}
