import {
  Propagation,
  type RevokeSessionRequest,
  type RevokeSessionResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { awaitsSuccessor } from "../../session/outcome.ts";
import { parseToken, tokenDigest } from "../../session/token.ts";
import type { RevokeCommand, RevokeResult } from "../../store/commands/revoke-sessions.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { refuseReusedId, requestRecord } from "../common/idempotency.ts";
import { causeEffect, causeOf } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules } from "../validation/field-rules.ts";
import { REVOKE_RULES } from "../validation/revoke-rules.ts";
import type { SessionContext } from "./session-context.ts";

/** The session to revoke, identified by its id or by a token. */
interface SessionToRevoke {
  readonly sessionId: string;
  readonly presentedDigest: string | undefined;
}

/** Revokes one session and waits for the requested propagation level. */
export async function revokeSession(
  context: SessionContext,
  request: RevokeSessionRequest,
  call: AdmittedCall,
): Promise<RevokeSessionResponse> {
  const { caller, origin } = call;
  enforceRules(REVOKE_RULES, request);
  const target = readTarget(request);
  if (target === undefined) {
    return NOT_FOUND_RESPONSE;
  }
  const cause = causeOf(request);
  // The loser of two concurrent replacements must not end the winner's session (P-177).
  const followsSuccessors = target.presentedDigest === undefined && !awaitsSuccessor(cause);
  const command = {
    sessionId: target.sessionId,
    presentedDigest: target.presentedDigest,
    precondition: preconditionOf(caller, request),
    cause,
    successors: followsSuccessors ? { own: request.ownPredecessorId } : undefined,
    request: requestRecord({
      method: "RevokeSession",
      scope: [target.sessionId, target.presentedDigest ?? ""],
      requestId: request.requestId,
      effect: causeEffect(request),
    }),
    eventId: randomBase62(22),
    audit: origin,
  };
  let result = refuseReusedId(await context.store.revoke(command));
  if (result.kind === "no-record") {
    result = refuseReusedId(await notifyCaches(context, command, call.callerKey));
  }
  if (result.kind === "revoked") {
    context.counters.countRevoked(cause.reason, 1);
  }
  if (result.kind === "not-found" || result.kind === "no-record") {
    return NOT_FOUND_RESPONSE;
  }
  const { revision, leaseMaxMs } = result;
  const committedRevocation = { revisions: [revision], leaseMaxMs };
  return {
    found: result.kind !== "caches-notified",
    alreadyRevoked: result.kind === "already-revoked",
    revision: toWireRevision(revision),
    recoveredSessionId: result.kind === "caches-notified" ? "" : (result.recoveredAs ?? ""),
    ...(await context.propagation.waitFor(request.propagation, committedRevocation, call)),
  };
}

/**
 * Repeats a revocation that found no record, this time appending an event that makes caches
 * revalidate the session (R1). Rejects with RATE_LIMITED if the caller has sent too many of these,
 * because OK would wrongly promise that no cache still accepts the session.
 */
async function notifyCaches(
  { store, rateLimits, counters }: SessionContext,
  command: RevokeCommand,
  callerKey: string,
): Promise<RevokeResult> {
  const eventCount = command.precondition?.tenantIds?.length ?? 1;
  await rateLimits.admitUnknownSession(callerKey, eventCount);
  const result = await store.revoke({ ...command, notifiesCaches: true });
  if (result.kind === "caches-notified") counters.countEvents(eventCount);
  return result;
}

const NOT_FOUND_RESPONSE: RevokeSessionResponse = {
  found: false,
  alreadyRevoked: false,
  revision: undefined,
  achieved: Propagation.COMMITTED,
  effectiveWithin: undefined,
  recoveredSessionId: "",
};

function readTarget({ target }: RevokeSessionRequest): SessionToRevoke | undefined {
  if (target?.$case === "sessionId" || target?.$case === "ownedSessionId") {
    return { sessionId: target.value, presentedDigest: undefined };
  }
  const parsedToken = target === undefined ? undefined : parseToken(target.value);
  return parsedToken === undefined || target === undefined
    ? undefined
    : { sessionId: parsedToken.sessionId, presentedDigest: tokenDigest(target.value) };
}
