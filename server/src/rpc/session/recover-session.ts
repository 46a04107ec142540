import { randomBytes } from "node:crypto";

import { type RecoverSessionRequest, type RecoverSessionResponse, Session } from "@coatcheck/proto";

import { toWireEnd, toWireOutcome, toWireRevision } from "../../codec/convert.js";
import { sessionOf } from "../../codec/session-codec.js";
import type { SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import {
  mintSessionId,
  type ParsedToken,
  parseRecoveryToken,
  tokenDigest,
} from "../../session/token.js";
import type { SessionRecord } from "../../store/commands/session-record.js";
import type { CallContext } from "../calls/call-context.js";
import { requestRecord } from "../calls/idempotent-call.js";
import { preconditionOf } from "../calls/precondition.js";
import { enforceRules, invalidField } from "../rules/field-rules.js";
import { RECOVER_RULES } from "../rules/session-rules.js";
import { RpcError } from "../wire/status.js";
import {
  countCreation,
  type Created,
  type NewSession,
  refuseUnlessCreated,
  storeNewSession,
} from "./new-session.js";
import { allowsRecovery, deriveSuccessor } from "./requested-rotation.js";
import {
  policyFor,
  policyNameOf,
  refuseWhileStopped,
  type SessionEnvironment,
} from "./session-environment.js";

/*
 * RecoverSession: a session that ended by idleness alone goes on as a new one, once.
 *
 * The store decides, in the step that creates the new session and ends the old one with reason
 * REPLACED. So of many calls at once one wins, and no revocation slips in between. Before it only
 * the facts to copy are read, and those of an ended session change no more.
 *
 * A token that was spent is answered ROTATED for a while, as a double click is. Later it has been in
 * other hands, and ends the session that it bought: a thief and an owner cannot both go on.
 *
 * The new tokens are derived as in a rotation, from the presented secret and a nonce that the
 * store keeps, so that a repeat is handed the same ones. Nobody who does not hold the recovery
 * token learns anything of the session: to them it does not exist, and they are counted as those
 * are who guess at tokens.
 */

/** A recovery that was asked for, with its token parsed. */
interface RequestedRecovery {
  readonly request: RecoverSessionRequest;
  readonly presented: ParsedToken;
  readonly recoveryDigest: string;
}

/** Continues an idle-expired session as a new one. */
export async function recoverSession(
  environment: SessionEnvironment,
  request: RecoverSessionRequest,
  context: CallContext,
): Promise<RecoverSessionResponse> {
  enforceRules(RECOVER_RULES, request);
  refuseWhileStopped(environment);
  const presented = parseRecoveryToken(request.recoveryToken);
  if (presented === undefined) {
    return refuse(environment, "malformed");
  }
  const attempt = { caller: context.callerKey, tenantId: request.tenantId };
  await environment.rates.admitChange(attempt);
  const recoveryDigest = tokenDigest(request.recoveryToken);
  const precondition = { ...preconditionOf(context.caller, request), recoveryDigest };
  const record = await environment.store.read(presented.sessionId, precondition, {
    history: request.restoreVersion !== 0n,
  });
  if (record === undefined) {
    const { sessionId } = presented;
    await environment.rates.countMiss({ caller: context.callerKey, sessionId });
    return refuse(environment, "not-found");
  }
  if (record.state === "active") {
    return refuse(environment, "valid");
  }
  context.check();
  const recovery = { request, presented, recoveryDigest };
  const session = successorOf(environment, recovery, restoredFacts(record, request));
  const result = await storeNewSession(environment, { ...session, audit: context.origin }, context);
  if (result.kind === "unrecoverable") {
    // Only a refusal that ended a session has an event: a spent token came back.
    if (result.revision !== undefined) {
      environment.counters.countEvents(1);
      environment.counters.countEnded("token-reuse", 1);
    }
    return refuse(environment, result.outcome, result.end);
  }
  const created = refuseUnlessCreated(result);
  if (!created.repeated) await environment.rates.countChange(attempt);
  return handOut(environment, recovery, created);
}

/** Returns the last facts, with the attributes of the version that is asked for and no more of it. */
function restoredFacts(record: SessionRecord, { restoreVersion }: RecoverSessionRequest): Session {
  const last = Session.decode(record.facts);
  // Nothing is created of a revoked one, and the store has to hear of a token that was spent.
  if (restoreVersion === 0n || record.state === "revoked") return last;
  const kept = [record, ...(record.history ?? [])];
  const restored = kept.find(({ version }) => BigInt(version) === restoreVersion);
  if (restored === undefined) {
    const versions = kept.map(({ version }) => version).join(", ");
    throw invalidField("restore_version", `one of the stored versions (${versions})`);
  }
  return { ...last, attributes: Session.decode(restored.facts).attributes };
}

function successorOf(
  environment: SessionEnvironment,
  { request, presented, recoveryDigest }: RequestedRecovery,
  former: Session,
): NewSession {
  const { tenantId } = former;
  if (!allowsRecovery(environment, former.policy)) {
    throw new RpcError(
      "RECOVERY_NOT_ALLOWED",
      "The session's policy does not allow recovery; create a new session instead",
    );
  }
  const policy = policyFor(environment, { tenantId, name: policyNameOf(former.policy) });
  const sessionId = mintSessionId(presented.partition);
  const nonce = randomBytes(16);
  const successor = deriveSuccessor({ presented }, sessionId, nonce);
  return {
    facts: { ...former, sessionId, replacesSessionId: presented.sessionId },
    policy,
    nonce,
    tokenDigest: tokenDigest(successor.token),
    recoveryToken: successor.recoveryToken,
    recovers: { sessionId: presented.sessionId, recoveryDigest },
    request: requestRecord({
      method: "RecoverSession",
      scope: [presented.sessionId, recoveryDigest],
      requestId: request.requestId,
      effect: request.restoreVersion === 0n ? [] : [String(request.restoreVersion)],
    }),
  };
}

function handOut(
  environment: SessionEnvironment,
  { presented, request }: RequestedRecovery,
  created: Created,
): RecoverSessionResponse {
  const { counters } = environment;
  countCreation(environment, created);
  if (!created.repeated) {
    counters.countEvents(1);
    counters.countEnded("replaced", 1);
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

/** Makes the answer that hands out no token. A session that lives has no outcome to refuse with. */
function refuse(
  { counters }: SessionEnvironment,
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
