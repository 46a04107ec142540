import {
  InitiatingEntity,
  RevocationReason,
  type RevokeImportedSessionRequest,
  type RevokeImportedSessionResponse,
  RevokeSessionRequest,
} from "@coatcheck/proto";

import { exchangeMapping, VOID } from "../../session/foreign-id.js";
import type { CallContext } from "../calls/call-context.js";
import { enforceRules } from "../rules/field-rules.js";
import { REVOKE_IMPORTED_RULES } from "../rules/migration-rules.js";
import { revokeSession } from "../session/revoke-session.js";
import type { SessionEnvironment } from "../session/session-environment.js";

/**
 * The time for which a logout waits for an import that has read its session just before. No longer,
 * because anybody with a browser can log out with an id of their invention.
 */
const LOGOUT_KEPT_MAX_MS = 3_600_000;

/** Ends the session of an old id. Where there is none yet, its mapping is made void. */
export async function revokeImportedSession(
  environment: SessionEnvironment,
  request: RevokeImportedSessionRequest,
  context: CallContext,
): Promise<RevokeImportedSessionResponse> {
  enforceRules(REVOKE_IMPORTED_RULES, request);
  const { store, rates } = environment;
  const mapping = exchangeMapping(request);
  let sessionId = await store.keepTicket(mapping);
  if (sessionId === undefined) {
    await rates.admitUnknownSession(context.callerKey, 1);
    sessionId = await store.keepTicket({ ...mapping, sessionId: VOID, keepMs: LOGOUT_KEPT_MAX_MS });
  }
  if (sessionId === undefined || sessionId === VOID) {
    return { sessionId: "", revocation: undefined };
  }
  const logout = RevokeSessionRequest.create({
    tenantId: request.tenantId,
    target: { $case: "sessionId", value: sessionId },
    reason: RevocationReason.USER_LOGOUT,
    initiatingEntity: InitiatingEntity.USER,
  });
  return { sessionId, revocation: await revokeSession(environment, logout, context) };
}
