import { randomBytes } from "node:crypto";

import { type RotateSessionResponse, Session } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { millisToDuration, toWireOutcome, toWireRevision } from "../../codec/convert.js";
import { sessionOf } from "../../codec/session-codec.js";
import type { ValidationOutcome } from "../../session/outcome.js";
import { keyDigest, subjectPartition } from "../../session/partition.js";
import { mintSessionId, tokenDigest } from "../../session/token.js";
import { afterFirstEffect } from "../../store/after-first-effect.js";
import type { AuditOrigin } from "../../store/commands/audit-origin.js";
import type { ReplaceResult } from "../../store/commands/replace-session.js";
import type { RequestRecord } from "../../store/commands/request.js";
import type { RevocationCause } from "../../store/commands/revocation-cause.js";
import type { ValidateReply } from "../../store/commands/validate-session.js";
import type { CallContext } from "../calls/call-context.js";
import { preconditionOf } from "../calls/precondition.js";
import { RpcError } from "../wire/status.js";
import {
  countCreation,
  type Created,
  type NewSession,
  refuseUnlessCreated,
  storeNewSession,
} from "./new-session.js";
import {
  allowsRecovery,
  deriveSuccessor,
  raisedFacts,
  refuse,
  type RequestedRotation,
  rotationRecord,
} from "./requested-rotation.js";
import { rotateInPlace } from "./rotate-in-place.js";
import {
  policyNameOf,
  refuseWhileStopped,
  type SessionEnvironment,
} from "./session-environment.js";
import { policyNameAtLogin, termsOf } from "./terms.js";

/*
 * The half of RotateSession that binds a subject: at login an anonymous session becomes
 * a subject's. `rotate-in-place.ts` is the other half.
 *
 * A session id never changes its subject, and a subject's sessions live in the
 * subject's partition, so login makes a new session there and ends the anonymous
 * one with reason REPLACED. Two partitions, two steps, and the process may die
 * between them. Hence this order, and this place for the result:
 *
 *   1. create, with the request record in the *subject's* slot. The secret is
 *      derived from the presented token's and a nonce that the record keeps.
 *   2. replace the anonymous session, once, by that successor and no other.
 *
 * A repeat finds the record in step 1, derives the same token from the token it
 * presents, and does step 2 if it is missing; it needs no live anonymous session
 * for that. Between the steps both sessions are alive, which hurts nobody: the
 * new one's token has been handed to nobody. Where step 2 is refused because the
 * anonymous session was revoked in between, or another login won it, the new
 * session is ended again; where it merely expired, nothing is missing.
 *
 * Step 1 may evict, and nothing brings an evicted session back. So of logins of
 * one anonymous session to one subject only the first creates: it claims the
 * anonymous session in the subject's slot. Another one does step 2 on the first
 * one's behalf, in case that died, and is answered as any late duplicate.
 *
 * A call whose presented token is no longer valid may create nothing, unless it
 * is the repeat of one whose token was. `isKnown` checks that first.
 */

/** The two sessions of a login. */
interface Login {
  readonly rotation: RequestedRotation;
  readonly anonymous: Session;
  readonly request: RequestRecord | undefined;
  readonly origin: AuditOrigin;
  readonly isAwaited: () => boolean;
}

const REPLACED: RevocationCause = {
  reason: "replaced",
  initiatingEntity: "system",
  reasonAdmin: "",
  reasonUser: "",
};

/** Binds an anonymous session to a subject, or rotates one that is bound to it already. */
export async function bindSubject(
  environment: SessionEnvironment,
  rotation: RequestedRotation,
  context: CallContext,
): Promise<RotateSessionResponse> {
  const precondition = preconditionOf(context.caller, rotation.request);
  const record = await environment.store.read(rotation.presented.sessionId, precondition);
  if (record === undefined) {
    return refuse("not-found", undefined);
  }
  const anonymous = Session.decode(record.facts);
  const request = rotationRecord(rotation);
  const login = {
    ...{ rotation, anonymous, request, origin: context.origin },
    isAwaited: () => context.isAwaited(),
  };
  const presented = await present(environment, login);
  if (presented.outcome === "not-found") {
    return refuse("not-found", undefined);
  }
  const isValid = presented.outcome === "valid";
  // Only the holder of a token of the session may learn its subject.
  if (anonymous.subject !== "") {
    if (isValid) refuseOtherTerms(login);
    return await rotateInPlace(environment, rotation, context);
  }
  if (!isValid && !(await isKnown(environment, login))) {
    // A token that is not valid any more installs nothing here. The store tells there if it was stolen.
    return await rotateInPlace(environment, rotation, context);
  }
  await environment.rates.admitCreate({
    caller: context.callerKey,
    tenantId: anonymous.tenantId,
    subject: rotation.request.bindSubject,
  });
  context.check();
  refuseWhileStopped(environment);
  return await logIn(environment, login);
}

/** Refuses what a session that is bound keeps for life: its subject, its policy and its end. */
function refuseOtherTerms({ rotation, anonymous: bound }: Login): void {
  const { bindSubject, policy, lifetime } = rotation.request;
  const metadata = { session_id: bound.sessionId };
  if (bound.subject !== bindSubject) {
    throw new RpcError(
      "SUBJECT_ALREADY_BOUND",
      "Cannot bind the session: it already belongs to another subject; create a new session " +
        "instead",
      { metadata },
    );
  }
  if (lifetime !== undefined || (policy !== "" && policy !== policyNameOf(bound.policy))) {
    throw new RpcError(
      "SUBJECT_ALREADY_BOUND",
      "Cannot change the policy or lifetime of a session that already has a subject; revoke " +
        "it and create a new session",
      { metadata },
    );
  }
}

/** Asks about the presented token without counting it as a use. */
async function present(
  environment: SessionEnvironment,
  { rotation, anonymous }: Login,
): Promise<ValidateReply> {
  return await environment.store.validate({
    sessionId: rotation.presented.sessionId,
    tokenDigest: rotation.presentedDigest,
    tenantId: anonymous.tenantId,
    touch: false,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: undefined,
  });
}

/** True if the store has an idempotency record of this login. */
async function isKnown({ store }: SessionEnvironment, login: Login): Promise<boolean> {
  if (login.request === undefined) return false;
  return await store.hasRequest(partitionOfLogin(login), login.request.key);
}

async function logIn(
  environment: SessionEnvironment,
  login: Login,
): Promise<RotateSessionResponse> {
  const result = await storeNewSession(environment, successorOf(environment, login), login);
  if (result.kind === "claimed") {
    const replaced = await replace(environment, login, result.sessionId);
    return replaced.kind === "replaced"
      ? refuse("rotated", undefined)
      : refuse(replaced.outcome, replaced.end);
  }
  if (result.kind === "superseded") {
    // The new session has moved on, so its token cannot be handed out; but the anonymous tokens
    // must die all the same, or a fixed one would outlive the login.
    await afterFirstEffect(replace(environment, login, result.sessionId));
  }
  const created = refuseUnlessCreated(result);
  countCreation(environment, created);
  const replaced = await afterFirstEffect(replace(environment, login, created.sessionId));
  if (replaced.kind === "replaced") {
    environment.counters.countEvents(1);
    environment.counters.countEnded("replaced", 1);
    return handOut(environment, login, { created, replaced });
  }
  return isExpiry(replaced.outcome)
    ? handOut(environment, login, { created, replaced: undefined })
    : await afterFirstEffect(undo(environment, login, { created, refusal: replaced }));
}

async function replace(
  environment: SessionEnvironment,
  { rotation, origin }: Login,
  successorId: string,
): Promise<ReplaceResult> {
  return await environment.store.replace({
    sessionId: rotation.presented.sessionId,
    presentedDigest: rotation.presentedDigest,
    successorId,
    eventId: randomBase62(22),
    audit: origin,
  });
}

/** Ends the new session as the anonymous one was ended. */
async function undo(
  environment: SessionEnvironment,
  { origin }: Login,
  parts: {
    readonly created: Created;
    readonly refusal: Extract<ReplaceResult, { kind: "refused" }>;
  },
): Promise<RotateSessionResponse> {
  const { created, refusal } = parts;
  const { end } = refusal;
  const result = await environment.store.revoke({
    sessionId: created.record.sessionId,
    presentedDigest: undefined,
    cause:
      end === undefined
        ? REPLACED
        : { ...REPLACED, reason: end.reason, initiatingEntity: end.initiatingEntity },
    request: undefined,
    eventId: randomBase62(22),
    audit: origin,
  });
  if (result.kind === "revoked") {
    environment.counters.countEvents(1);
    environment.counters.countEnded(end?.reason ?? "replaced", 1);
  }
  return refuse(refusal.outcome, end);
}

function handOut(
  environment: SessionEnvironment,
  login: Login,
  parts: {
    readonly created: Created;
    readonly replaced: Extract<ReplaceResult, { kind: "replaced" }> | undefined;
  },
): RotateSessionResponse {
  const { created, replaced } = parts;
  const nonce = Buffer.from(created.nonce, "hex");
  const successor = deriveSuccessor(login.rotation, created.sessionId, nonce);
  const session = sessionOf(created.record);
  return {
    outcome: toWireOutcome("valid"),
    session,
    token: successor.token,
    recoveryToken: allowsRecovery(environment, session.policy) ? successor.recoveryToken : "",
    previousValidFor: millisToDuration(0),
    revision: toWireRevision(created.revision),
    replacedRevision: replaced === undefined ? undefined : toWireRevision(replaced.revision),
    ended: undefined,
  };
}

function successorOf(environment: SessionEnvironment, login: Login): NewSession {
  const { rotation, anonymous } = login;
  const { bindSubject: subject, lifetime, device = anonymous.device } = rotation.request;
  const raised = {
    ...raisedFacts(anonymous, rotation.request),
    ...{ device, policy: policyNameAtLogin(environment, rotation.request, anonymous) },
  };
  const policy = termsOf(environment, { ...raised, lifetime });
  const sessionId = mintSessionId(partitionOfLogin(login));
  const nonce = randomBytes(16);
  const successor = deriveSuccessor(rotation, sessionId, nonce);
  return {
    facts: { ...raised, sessionId, subject, replacesSessionId: anonymous.sessionId },
    policy,
    nonce,
    tokenDigest: tokenDigest(successor.token),
    recoveryToken: policy.recoveryWindowMs > 0 ? successor.recoveryToken : undefined,
    request: login.request,
    claim: keyDigest("login", anonymous.sessionId, subject),
    audit: login.origin,
  };
}

function partitionOfLogin({ rotation, anonymous }: Login): number {
  return subjectPartition(anonymous.tenantId, rotation.request.bindSubject);
}

function isExpiry(outcome: ValidationOutcome): boolean {
  return outcome === "expired-idle" || outcome === "expired-absolute";
}
