import type { SessionClient } from "@coatcheck/client";
import { readBearerToken, SessionCookies } from "@coatcheck/client/cookies";
import type { RequestSession } from "@coatcheck/client/http";

import type { HeaderReader } from "./proxy-request.js";
import type { EdgeSettings } from "./settings.js";

interface BindingContext extends Pick<EdgeSettings, "gateOptions"> {
  readonly sessions: SessionClient;
  readonly tenantId: string;
}

/**
 * True if a request's session can be checked only with the client's address. Without the address,
 * the gate reports a binding mismatch, which would log the user out.
 */
export async function needsAddress(
  { validation }: RequestSession,
  header: HeaderReader,
  { gateOptions, sessions, tenantId }: BindingContext,
): Promise<boolean> {
  if (validation.kind !== "invalid" || validation.outcome !== "binding-mismatch") return false;
  const token =
    readBearerToken(header("authorization")) ??
    new SessionCookies(gateOptions.cookie).read(header("cookie"));
  // The mismatch does not name its field, so read the session's policy.
  const unbound = await sessions.tenant(tenantId).validate(token, { touch: false });
  return unbound.kind !== "valid" || unbound.session.bindingPolicy.ipAddress === "enforce";
}
