import {
  Propagation,
  type RevokeSessionRequest,
  type RevokeSessionResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { toWireRevision } from "../../session/codec/convert.js";
import { parseToken, tokenDigest } from "../../session/token.js";
import type { RevokeCommand, RevokeResult } from "../../store/commands/revoke-session.js";
import type { CallContext } from "../pipeline/call-context.js";
import { refuseReusedId, requestRecord } from "../pipeline/idempotent-call.js";
import { preconditionOf } from "../pipeline/precondition.js";
import { enforceRules } from "../validation/field-rules.js";
import { REVOKE_RULES } from "../validation/termination-rules.js";
import { causeEffect, causeOf } from "../wire/revocation-cause.js";
import type { SessionEnvironment } from "./session-environment.js";

/** The session to revoke, identified by its id or by a token. */
interface Target {
  readonly sessionId: string;
  readonly presentedDigest: string | undefined;
}

/** Revokes one session and waits for the requested propagation level. */
export async function revokeSession(
  environment: SessionEnvironment,
  request: RevokeSessionRequest,
  context: CallContext,
): Promise<RevokeSessionResponse> {
  const { caller, origin } = context;
  enforceRules(REVOKE_RULES, request);
  const target = readTarget(request);
  if (target === undefined) {
    return NOT_FOUND;
  }
  const command = {
    ...target,
    precondition: preconditionOf(caller, request),
    cause: causeOf(request),
    request: requestRecord({
      method: "RevokeSession",
      scope: [target.sessionId, target.presentedDigest ?? ""],
      requestId: request.requestId,
      effect: causeEffect(request),
    }),
    eventId: randomBase62(22),
    audit: origin,
  };
  let result = refuseReusedId(await environment.store.revoke(command));
  if (result.kind === "no-record") {
    result = refuseReusedId(await notifyCaches(environment, command, context.callerKey));
  }
  if (result.kind === "revoked") {
    environment.counters.countEvents(1);
    environment.counters.countEnded(causeOf(request).reason, 1);
  }
  if (result.kind === "not-found" || result.kind === "no-record") {
    return NOT_FOUND;
  }
  const { revision, leaseMaxMs } = result;
  const committed = { revisions: [revision], leaseMaxMs };
  return {
    found: result.kind !== "told",
    alreadyRevoked: result.kind === "already-revoked",
    revision: toWireRevision(revision),
    recoveredSessionId: result.kind === "told" ? "" : (result.recoveredAs ?? ""),
    ...(await environment.waits.reach(request.propagation, committed, context)),
  };
}

/**
 * Repeats a revocation that found no record, this time appending an event that makes caches
 * revalidate the session (R1). Rejects with RATE_LIMITED if the caller has sent too many of these,
 * because OK would wrongly promise that no cache still accepts the session.
 */
async function notifyCaches(
  { store, rates, counters }: SessionEnvironment,
  command: RevokeCommand,
  callerKey: string,
): Promise<RevokeResult> {
  const events = command.precondition?.tenantIds?.length ?? 1;
  await rates.admitUnknownSession(callerKey, events);
  const result = await store.revoke({ ...command, tellsCaches: true });
  if (result.kind === "told") counters.countEvents(events);
  return result;
}

const NOT_FOUND: RevokeSessionResponse = {
  found: false,
  alreadyRevoked: false,
  revision: undefined,
  achieved: Propagation.COMMITTED,
  effectiveWithin: undefined,
  recoveredSessionId: "",
};

function readTarget({ target }: RevokeSessionRequest): Target | undefined {
  if (target?.$case === "sessionId" || target?.$case === "ownedSessionId") {
    return { sessionId: target.value, presentedDigest: undefined };
  }
  const parsed = target === undefined ? undefined : parseToken(target.value);
  return parsed === undefined || target === undefined
    ? undefined
    : { sessionId: parsed.sessionId, presentedDigest: tokenDigest(target.value) };
}
