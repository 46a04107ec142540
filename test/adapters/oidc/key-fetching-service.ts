// A service that fetches signing keys. It needs a process of its own to trust the test's CA.

import { createSessionClient, systemClock } from "@coatcheck/client";
import { createAssertionVerifier } from "@coatcheck/client/assertions";
import { backChannelLogout } from "@coatcheck/client/oidc";

/** The tokens of one round, and the time on the verifier's monotonic clock. */
export interface Round {
  readonly id: number;
  readonly assertion: string;
  readonly logoutToken: string;
  readonly monotonicMs: number;
}

const [issuer = "", target = ""] = process.argv.slice(2);
let monotonicMs = 0;
const verify = createAssertionVerifier({
  jwksUrl: `${issuer}/keys`,
  issuer,
  audience: "shop",
  keysMaxAgeMs: 0,
  clock: { ...systemClock, monotonicMs: () => monotonicMs },
});
const sessions = createSessionClient({
  target,
  credentials: "plaintext",
  tenantId: "acme",
  clientName: "shop",
});
const logout = backChannelLogout(sessions, { issuer, clientId: "shop" });

async function check({ id, assertion, logoutToken }: Round): Promise<void> {
  const [{ kind }, { status }] = await Promise.all([
    verify(assertion),
    logout.form({ logout_token: logoutToken }),
  ]);
  process.stdout.write(`${id}: ${kind} ${status}\n`);
}

// The application's own calls to the provider keep the shared HTTP/2 connection from going idle.
await fetch(`${issuer}/userinfo`);
setInterval(() => {
  fetch(`${issuer}/userinfo`, { signal: AbortSignal.timeout(1_000) }).catch(() => undefined);
}, 200);
process.on("message", (round: Round) => {
  ({ monotonicMs } = round);
  check(round).catch((error: unknown) => process.stdout.write(`${round.id}: ${String(error)}\n`));
});
process.stdout.write("started\n");
