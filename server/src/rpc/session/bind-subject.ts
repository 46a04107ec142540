import { randomBytes } from "node:crypto";

import { type RotateSessionResponse, Session } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { RpcError } from "../../calls/status.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { keyDigest, subjectPartition } from "../../session/partition.ts";
import { mintSessionId, tokenDigest } from "../../session/token.ts";
import { privateAttributesOf } from "../../store/codec/session-codec.ts";
import type { AuditOrigin, IdempotentRequest } from "../../store/commands/common.ts";
import type { RevocationCause } from "../../store/commands/revoke-sessions.ts";
import type { ReplaceResult } from "../../store/commands/rotate-session.ts";
import { afterFirstWrite, peekToken } from "../../store/steps.ts";
import { preconditionOf } from "../auth/authorization.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { changeAttributes, changePrivateAttributes } from "./attribute-changes.ts";
import { policyNameAtLogin, effectivePolicy } from "./effective-policy.ts";
import {
  countCreation,
  type Created,
  type NewSession,
  refuseUnlessCreated,
  storeNewSession,
} from "./new-session.ts";
import {
  deriveSuccessor,
  encodeLoginData,
  steppedUpData,
  refuse,
  type RequestedRotation,
  rotationRecord,
} from "./requested-rotation.ts";
import { rotatedResponse, rotateInPlace } from "./rotate-in-place.ts";
import { policyNameOf, refuseWhileStopped, type SessionContext } from "./session-context.ts";

/*
 * The part of RotateSession that assigns a subject to an anonymous session at login.
 * `rotate-in-place.ts` handles all other rotations.
 *
 * A session id never changes its subject, and a subject's sessions are stored in the subject's
 * partition. A login therefore creates a new session there and revokes the anonymous one with
 * reason REPLACED. That takes two steps in two partitions, and the process may crash between them,
 * so the order matters:
 *
 * 1. Create the new session, with the idempotency record in the subject's partition. The new secret
 *    is derived from the presented token's secret and a nonce stored in that record.
 * 2. Mark the anonymous session as replaced by this successor. Only one successor can win.
 *
 * A retry finds the record from step 1, derives the same token, and runs step 2 if it is missing.
 * It does not need the anonymous session to be active. Between the steps both sessions are active,
 * which is harmless because the new token has not been returned yet. If step 2 fails because the
 * anonymous session was revoked or another login won, the new session is revoked again. Step 2
 * also revokes an expired session, because a cache still accepts it if Redis's clock jumped forward.
 *
 * Step 1 may evict other sessions, which cannot be undone. So if several calls log the same
 * anonymous session in as the same subject, only the first creates a session. It claims the
 * anonymous session in the subject's partition. A later call runs step 2 on its behalf, in case it
 * crashed, and gets the same response as any late duplicate.
 *
 * A call whose token is no longer valid must not create anything, unless it is a retry of a call
 * whose token was valid. `isRetry` checks for that.
 */

/** A login in progress, with the anonymous session that it replaces. */
interface Login {
  readonly rotation: RequestedRotation;
  readonly anonymous: Session;
  /** The private attributes of the anonymous session. */
  readonly privateAttributes: ReadonlyMap<string, string>;
  readonly request: IdempotentRequest | undefined;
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
  context: SessionContext,
  rotation: RequestedRotation,
  call: AdmittedCall,
): Promise<RotateSessionResponse> {
  const precondition = preconditionOf(call.caller, rotation.request);
  const record = await context.store.read(rotation.presented.sessionId, precondition, {
    privateData: true,
  });
  if (record === undefined) {
    return refuse("not-found", undefined);
  }
  const anonymous = Session.decode(record.data);
  const request = rotationRecord(rotation);
  const login = {
    ...{ rotation, anonymous, request, origin: call.origin },
    privateAttributes: privateAttributesOf(record),
    isAwaited: () => call.isAwaited(),
  };
  const presented = await peekToken(context.store, {
    sessionId: record.sessionId,
    tenantId: anonymous.tenantId,
    tokenDigest: rotation.presentedDigest,
  });
  if (presented.outcome === "not-found") {
    return refuse("not-found", undefined);
  }
  const isValid = presented.outcome === "valid";
  // This comes after the token check, because only a token holder may learn the session's subject.
  if (anonymous.subject !== "") {
    if (isValid) refuseNewSessionFields(login);
    return await rotateInPlace(context, rotation, call);
  }
  if (!isValid && !(await isRetry(context, login))) {
    // An invalid token must not create a session. Rotating in place rejects it and lets the store
    // detect the reuse of a stolen token.
    return await rotateInPlace(context, rotation, call);
  }
  await context.rateLimits.admitCreate({
    caller: call.callerKey,
    tenantId: anonymous.tenantId,
    subject: rotation.request.bindSubject,
  });
  call.check();
  refuseWhileStopped(context);
  return await logIn(context, login);
}

/** Rejects the parts of a login that only a new session can get, if the session has a subject. */
function refuseNewSessionFields({ rotation, anonymous: bound }: Login): void {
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
  if (encodeLoginData(rotation.request).length > 0) {
    throw new RpcError(
      "SUBJECT_ALREADY_BOUND",
      "Cannot set attributes, a label, a provider or a login marker while rotating a session " +
        "that already has a subject; revoke it and create a new session",
      { metadata },
    );
  }
}

/** True if the store has an idempotency record of this login. */
async function isRetry({ store }: SessionContext, login: Login): Promise<boolean> {
  if (login.request === undefined) return false;
  return await store.hasRequest(partitionOfLogin(login), login.request.key);
}

async function logIn(context: SessionContext, login: Login): Promise<RotateSessionResponse> {
  const result = await storeNewSession(context, successorOf(context, login), login);
  if (result.kind === "claimed") {
    const replaced = await replace(context, login, result.sessionId);
    return replaced.kind === "replaced"
      ? refuse("rotated", undefined)
      : refuse(replaced.outcome, replaced.end);
  }
  if (result.kind === "superseded") {
    // The new session has changed since, so its token cannot be returned. The anonymous session
    // must still be revoked, or a fixated token would outlive the login.
    await afterFirstWrite(replace(context, login, result.sessionId));
  }
  const created = refuseUnlessCreated(result);
  countCreation(context, created);
  const replaced = await afterFirstWrite(replace(context, login, created.sessionId));
  if (replaced.kind === "replaced") {
    context.counters.countRevoked("replaced", 1);
    const { privateAttributes, loginMarker } = login.rotation.request;
    return {
      ...rotatedResponse(context, login.rotation, { ...created, previousValidForMs: 0 }),
      replacedRevision: toWireRevision(replaced.revision),
      privateApplied: privateAttributes.size > 0,
      loginMarkerChecked: loginMarker !== "",
    };
  }
  return await afterFirstWrite(undo(context, login, { created, refusal: replaced }));
}

async function replace(
  context: SessionContext,
  { rotation, origin }: Login,
  successorId: string,
): Promise<ReplaceResult> {
  return await context.store.replace({
    sessionId: rotation.presented.sessionId,
    presentedDigest: rotation.presentedDigest,
    successorId,
    eventId: randomBase62(22),
    audit: origin,
  });
}

/** Revokes the new session for the same reason that the anonymous session was revoked. */
async function undo(
  context: SessionContext,
  { origin }: Login,
  outcome: {
    readonly created: Created;
    readonly refusal: Extract<ReplaceResult, { kind: "refused" }>;
  },
): Promise<RotateSessionResponse> {
  const { created, refusal } = outcome;
  const { end } = refusal;
  const result = await context.store.revoke({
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
    context.counters.countRevoked(end?.reason ?? "replaced", 1);
  }
  return refuse(refusal.outcome, end);
}

function successorOf(context: SessionContext, login: Login): NewSession {
  const { rotation, anonymous } = login;
  const { bindSubject: subject, lifetime, device = anonymous.device } = rotation.request;
  const loginData = {
    ...steppedUpData(anonymous, rotation.request),
    ...{ device, policy: policyNameAtLogin(context, rotation.request, anonymous) },
  };
  const policy = effectivePolicy(context, { ...loginData, lifetime });
  const attributes = changeAttributes(context, {
    policy: loginData.policy,
    subject,
    field: "attributes",
    before: anonymous.attributes,
    set: rotation.request.attributes,
    remove: rotation.request.removeAttributes,
  });
  const privateAttributes = changePrivateAttributes(context, {
    policy: loginData.policy,
    field: "private_attributes",
    before: login.privateAttributes,
    set: rotation.request.privateAttributes,
  });
  const sessionId = mintSessionId(partitionOfLogin(login));
  const nonce = randomBytes(16);
  const successor = deriveSuccessor(rotation, sessionId, nonce);
  return {
    data: {
      ...loginData,
      sessionId,
      subject,
      attributes,
      // The anonymous session's provider login, if any, is not this login.
      provider: rotation.request.provider,
      replacesSessionId: anonymous.sessionId,
    },
    label: rotation.request.label,
    loginMarker: rotation.request.loginMarker,
    loginStart: rotation.request.loginStart,
    privateAttributes,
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
