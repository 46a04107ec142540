import { randomBytes } from "node:crypto";

import { type RecoverSessionRequest, type RecoverSessionResponse, Session } from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import {
  floorMillis,
  toWireEnd,
  toWireOutcome,
  toWireRevision,
} from "../../session/codec/convert.ts";
import type { SessionEnd, ValidationOutcome } from "../../session/outcome.ts";
import {
  mintSessionId,
  type ParsedToken,
  parseRecoveryToken,
  tokenDigest,
} from "../../session/token.ts";
import { privateAttributesOf, sessionOf } from "../../store/codec/session-codec.ts";
import type { SessionRecord } from "../../store/commands/session-record.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { requestRecord } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { enforceRules, invalidField } from "../validation/field-rules.ts";
import { RECOVER_RULES } from "../validation/session-rules.ts";
import { isAnonymous } from "./change-quota.ts";
import {
  countCreation,
  type Created,
  type NewSession,
  refuseUnlessCreated,
  storeNewSession,
} from "./new-session.ts";
import { allowsRecovery, deriveSuccessor } from "./requested-rotation.ts";
import {
  policyFor,
  policyNameOf,
  refuseWhileStopped,
  type SessionContext,
} from "./session-context.ts";

/*
 * RecoverSession continues a session that expired through inactivity as a new session, once.
 *
 * One atomic store step checks the conditions, creates the new session and revokes the old one with
 * reason REPLACED. So only one of several concurrent calls wins, and no revocation can slip in
 * between. The earlier read only fetches the data to copy, and the step fails if
 * UpdateSubjectSessions has changed that data since.
 *
 * A recovery token that was already used gets ROTATED for a short time, to tolerate a double click.
 * Later reuse indicates theft and revokes the recovered session, so that a thief and the owner
 * cannot both continue.
 *
 * As in a rotation, the new tokens are derived from the presented secret and a stored nonce, so a
 * retry returns the same tokens. Without the right recovery token, a caller gets NOT_FOUND, and the
 * call counts towards the rate limit on unknown tokens.
 */

/** A recovery request with its parsed token. */
interface RequestedRecovery {
  readonly request: RecoverSessionRequest;
  readonly presented: ParsedToken;
  readonly recoveryDigest: string;
}

/** Continues an idle-expired session as a new one. */
export async function recoverSession(
  context: SessionContext,
  request: RecoverSessionRequest,
  call: AdmittedCall,
): Promise<RecoverSessionResponse> {
  enforceRules(RECOVER_RULES, request);
  refuseWhileStopped(context);
  const presented = parseRecoveryToken(request.recoveryToken);
  if (presented === undefined) {
    return refuse(context, "malformed");
  }
  const attempt = { caller: call.callerKey, tenantId: request.tenantId };
  await context.rateLimits.admitChange(attempt, () =>
    isAnonymous(context, presented.sessionId, preconditionOf(call.caller, request)),
  );
  const recoveryDigest = tokenDigest(request.recoveryToken);
  const precondition = { ...preconditionOf(call.caller, request), recoveryDigest };
  const record = await context.store.read(presented.sessionId, precondition, {
    history: request.restoreVersion !== 0n,
    privateData: true,
  });
  if (record === undefined) {
    const { sessionId } = presented;
    await context.rateLimits.countMiss({ caller: call.callerKey, sessionId });
    return refuse(context, "not-found");
  }
  if (record.state === "active") {
    return refuse(context, "valid");
  }
  call.check();
  const recovery = { request, presented, recoveryDigest };
  const session = { ...successorOf(context, recovery, record), audit: call.origin };
  const result = await storeNewSession(context, session, call);
  if (result.kind === "unrecoverable") {
    // A rejection has a revision only if a reused recovery token caused a revocation.
    if (result.revision !== undefined) {
      context.counters.countRevoked("token-reuse", 1);
    }
    return refuse(context, result.outcome, result.end);
  }
  const created = refuseUnlessCreated(result);
  if (!created.repeated) await context.rateLimits.countChange(attempt, session.data);
  return toResponse(context, recovery, created);
}

/** Returns the latest session data, with only the attributes taken from `restoreVersion`. */
function restoredData(record: SessionRecord, { restoreVersion }: RecoverSessionRequest): Session {
  const last = Session.decode(record.data);
  // A revoked session is not recovered, but the call must reach the store to detect token reuse.
  if (restoreVersion === 0n || record.state === "revoked") return last;
  const storedVersions = [record, ...(record.history ?? [])];
  const restored = storedVersions.find(({ version }) => BigInt(version) === restoreVersion);
  if (restored === undefined) {
    const versions = storedVersions.map(({ version }) => version).join(", ");
    throw invalidField("restore_version", `one of the stored versions (${versions})`);
  }
  return { ...last, attributes: Session.decode(restored.data).attributes };
}

function successorOf(
  context: SessionContext,
  { request, presented, recoveryDigest }: RequestedRecovery,
  record: SessionRecord,
): NewSession {
  const previousData = restoredData(record, request);
  const { tenantId } = previousData;
  if (!allowsRecovery(context, previousData.policy)) {
    throw new RpcError(
      "RECOVERY_NOT_ALLOWED",
      "The session's policy does not allow recovery; create a new session instead",
    );
  }
  const policy = policyFor(context, { tenantId, name: policyNameOf(previousData.policy) });
  const sessionId = mintSessionId(presented.partition);
  const nonce = randomBytes(16);
  const successor = deriveSuccessor({ presented }, sessionId, nonce);
  return {
    data: { ...previousData, sessionId, replacesSessionId: presented.sessionId },
    privateAttributes: privateAttributesOf(record),
    policy: {
      ...policy,
      maxIdleTimeoutMs: previousData.maxIdleTimeout && floorMillis(previousData.maxIdleTimeout),
    },
    nonce,
    tokenDigest: tokenDigest(successor.token),
    recoveryToken: successor.recoveryToken,
    recovers: { sessionId: presented.sessionId, recoveryDigest, version: record.version },
    request: requestRecord({
      method: "RecoverSession",
      scope: [presented.sessionId, recoveryDigest],
      requestId: request.requestId,
      effect: request.restoreVersion === 0n ? [] : [String(request.restoreVersion)],
    }),
  };
}

function toResponse(
  context: SessionContext,
  { presented, request }: RequestedRecovery,
  created: Created,
): RecoverSessionResponse {
  const { counters } = context;
  countCreation(context, created);
  if (!created.repeated) {
    counters.countRevoked("replaced", 1);
  }
  counters.countRecovery("valid");
  const nonce = Buffer.from(created.nonce, "hex");
  return {
    ...deriveSuccessor({ presented }, created.sessionId, nonce),
    outcome: toWireOutcome("valid"),
    session: sessionOf(created.record),
    revision: toWireRevision(created.revision),
    evicted: [...created.evicted],
    ended: undefined,
    restoredVersion: request.restoreVersion,
  };
}

/** Builds a response without a token. Throws for an active session, which has no such outcome. */
function refuse(
  { counters }: SessionContext,
  outcome: ValidationOutcome,
  end?: SessionEnd,
): RecoverSessionResponse {
  if (outcome === "valid") {
    throw new RpcError(
      "SESSION_STILL_LIVE",
      "Cannot recover the session: it is still active; use its session token instead",
    );
  }
  counters.countRecovery(outcome);
  return {
    outcome: toWireOutcome(outcome),
    session: undefined,
    token: "",
    revision: undefined,
    recoveryToken: "",
    evicted: [],
    ended: end && toWireEnd(end),
    restoredVersion: 0n,
  };
}
