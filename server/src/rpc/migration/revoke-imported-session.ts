import {
  InitiatingEntity,
  RevocationReason,
  type RevokeImportedSessionRequest,
  type RevokeImportedSessionResponse,
  RevokeSessionRequest,
} from "@coatcheck/proto";

import { exchangeMapping, VOID_MAPPING } from "../../session/foreign-id.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { revokeSession } from "../session/revoke-session.ts";
import type { SessionContext } from "../session/session-context.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { REVOKE_IMPORTED_RULES } from "../validation/migration-rules.ts";

/**
 * How long the logout of an id that is not yet imported is remembered, to block an import that read
 * the old session just before the logout. The time is short because anyone can log out with an
 * invented id.
 */
const LOGOUT_RETENTION_MAX_MS = 3_600_000;

/**
 * Revokes the session that was imported under an old id. If the id has not been imported yet,
 * stores a void mapping so that an import in progress cannot revive the session.
 */
export async function revokeImportedSession(
  context: SessionContext,
  request: RevokeImportedSessionRequest,
  call: AdmittedCall,
): Promise<RevokeImportedSessionResponse> {
  enforceRules(REVOKE_IMPORTED_RULES, request);
  const { store, rateLimits } = context;
  const mapping = exchangeMapping(request);
  let sessionId = await store.upsertImportMapping(mapping);
  if (sessionId === undefined) {
    await rateLimits.admitUnknownSession(call.callerKey, 1);
    sessionId = await store.upsertImportMapping({
      ...mapping,
      sessionId: VOID_MAPPING,
      keepMs: LOGOUT_RETENTION_MAX_MS,
    });
  }
  if (sessionId === undefined || sessionId === VOID_MAPPING) {
    return { sessionId: "", revocation: undefined };
  }
  const logout = RevokeSessionRequest.create({
    tenantId: request.tenantId,
    target: { $case: "sessionId", value: sessionId },
    reason: RevocationReason.USER_LOGOUT,
    initiatingEntity: InitiatingEntity.USER,
  });
  return { sessionId, revocation: await revokeSession(context, logout, call) };
}
