import * as wire from "@coatcheck/proto";

import { toSessionAuthorityError, unusableReply } from "../base/errors.js";
import { isSameRevision } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import type { Naming } from "./owned-session.js";
import { fromItemStatus } from "./service-error.js";
import type {
  BatchReply,
  ValidateCall,
  CreateCall,
  CreateReply,
  LifetimeCall,
  ListReply,
  RecoverCall,
  RecoverReply,
  ReportCall,
  RotateCall,
  RotateReply,
  SessionUse,
  UpdateCall,
  UpdateReply,
  RevocationWords,
  RevokeCall,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RevokeTenantCall,
  RevokeTenantReply,
} from "./transport.js";
import {
  fromOutcome,
  OUTCOMES,
  TRIGGERS,
  ENTITIES,
  fromPropagation,
  PROPAGATIONS,
  REASONS,
} from "./wire-enums.js";
import { fromSession, fromSessionEnd } from "./wire-session.js";
import {
  fromDuration,
  fromOptionalRevision,
  toDuration,
  toRevision,
  toTimestamp,
  fromRevision,
} from "./wire-values.js";

/**
 * Writes a request about a token. It never carries requirements, a binding or
 * an audience: the client checks those itself, because it caches facts and never
 * verdicts.
 */
export function toValidateRequest(call: ValidateCall): wire.ValidateSessionRequest {
  return {
    tenantId: call.tenantId,
    anyTenant: call.anyTenant && { tenantIds: [...call.anyTenant] },
    token: call.token,
    touch: call.touch ? wire.TouchMode.TOUCH : wire.TouchMode.PEEK,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: call.minRevision === undefined ? undefined : toRevision(call.minRevision),
    followed: call.followed && {
      sessionId: call.followed.sessionId,
      tokenFamily: toRevision(call.followed.tokenFamily),
    },
  };
}

/**
 * Reads the answer to a request: about a token it must have a session, about a followed
 * session it never has one. A missing duration is zero, so that nothing is kept by it.
 */
export function fromValidateResponse(
  response: wire.ValidateSessionResponse,
  call: Pick<ValidateCall, "followed">,
): ValidationReply {
  const outcome = fromOutcome(response.outcome);
  const hasSession = outcome === "valid" && call.followed === undefined;
  const issued = fromOptionalRevision(response.issued);
  const family = fromOptionalRevision(response.tokenFamily);
  return {
    outcome,
    session: hasSession ? fromSession(response.session) : undefined,
    asOf: fromOptionalRevision(response.asOf),
    issued,
    validForMs: fromDuration(response.validFor, 0),
    superseded: response.superseded,
    authenticationAgeMs:
      response.authenticationAge === undefined
        ? undefined
        : fromDuration(response.authenticationAge, 0),
    cacheable: response.cacheable,
    maxStalenessMs: fromDuration(response.maxStaleness, 0),
    // Most sessions are of their first family, and an entry keeps one object for both.
    tokenFamily: isSameRevision(family, issued) ? issued : family,
    recoverableForMs: response.recoverableFor && fromDuration(response.recoverableFor, 0),
    ended: fromSessionEnd(response.ended),
  };
}

/** Reads the answers to a batch. An item that cannot be read fails alone. */
export function fromBatchResponse(
  { items }: wire.BatchValidateSessionsResponse,
  calls: readonly ValidateCall[],
): BatchReply {
  if (items.length !== calls.length) {
    throw unusableReply(`a batch of ${calls.length} validations returned ${items.length} results`);
  }
  return calls.map((call, index) => {
    const result = items[index]?.result;
    if (result === undefined) return unusableReply("a batch item has no result");
    if (result.$case === "status") return fromItemStatus("BatchValidateSessions", result.value);
    try {
      return fromValidateResponse(result.value, call);
    } catch (thrown) {
      return toSessionAuthorityError(thrown);
    }
  });
}

/** Writes a report of uses. */
export function toTouchRequest(uses: readonly SessionUse[]): wire.TouchSessionsRequest {
  return {
    items: uses.map((use) => ({
      tenantId: use.tenantId,
      sessionId: use.sessionId,
      tokenSha256: Buffer.from(use.digest, "hex"),
      idleFor: toDuration(use.idleForMs),
    })),
  };
}

/** Writes a report of refusals. */
export function toReportRequest(call: ReportCall): wire.ReportRefusalsRequest {
  return {
    tenantId: call.tenantId,
    items: call.refusals.map(({ sessionId, count, bindingFields }) => ({
      sessionId,
      outcome: wire.ValidationOutcome.BINDING_MISMATCH,
      count,
      bindingFields: [...bindingFields],
    })),
    omitted: call.omitted,
    counts: [...call.counts].map(([outcome, count]) => ({ outcome: OUTCOMES[outcome], count })),
  };
}

/** Writes a request to create a session. */
export function toCreateRequest(call: CreateCall): wire.CreateSessionRequest {
  return {
    tenantId: call.tenantId,
    subject: call.subject,
    policy: call.policy,
    clientId: call.clientId,
    device: { ...call.device },
    origin: call.origin,
    aal: call.aal,
    amr: [...call.amr],
    authenticatedAt: toTimestamp(call.authenticatedAtMs),
    attributes: new Map(call.attributes),
    actor: call.actor,
    requestId: call.requestId,
    retrySecret: call.retrySecret,
    lifetime: toLifetime(call),
  };
}

/** Reads the reply to a creation. */
export function fromCreateResponse(response: wire.CreateSessionResponse): CreateReply {
  return {
    session: fromSession(response.session),
    token: response.token,
    recoveryToken: response.recoveryToken,
    evicted: response.evicted,
    revision: fromOptionalRevision(response.revision),
  };
}

/** Reads a page of sessions. */
export function fromListResponse(response: wire.ListSessionsResponse): ListReply {
  return { sessions: response.sessions.map(fromSession), nextPageToken: response.nextPageToken };
}

/** Writes a request to change attributes. */
export function toUpdateRequest(call: UpdateCall, naming: Naming): wire.UpdateSessionRequest {
  return {
    ...toOwner(call),
    sessionId: naming === "plain" ? call.sessionId : "",
    ownedSessionId: naming === "owned" ? call.sessionId : "",
    set: new Map(call.set),
    remove: [...call.remove],
    expectedVersion: call.expectedVersion === undefined ? undefined : BigInt(call.expectedVersion),
    invalidateCaches: call.invalidateCaches,
    requestId: call.requestId,
  };
}

/** Reads the changed session. */
export function fromUpdateResponse(response: wire.UpdateSessionResponse): UpdateReply {
  return {
    session: fromSession(response.session),
    revision: fromOptionalRevision(response.revision),
  };
}

/** Writes a request to replace a token. */
export function toRotateRequest(call: RotateCall): wire.RotateSessionRequest {
  return {
    tenantId: call.tenantId,
    token: call.token,
    trigger: TRIGGERS[call.trigger],
    bindSubject: call.bindSubject,
    aal: call.aal,
    amr: [...call.amr],
    authenticatedAt: toTimestamp(call.authenticatedAtMs),
    requestId: call.requestId,
    policy: call.policy,
    lifetime: toLifetime(call),
    device: call.device && { ...call.device },
  };
}

/** Reads the reply to a rotation: the new token, or the reason there is none. */
export function fromRotateResponse(response: wire.RotateSessionResponse): RotateReply {
  const outcome = fromOutcome(response.outcome);
  return {
    outcome,
    session: outcome === "valid" ? fromSession(response.session) : undefined,
    token: response.token,
    recoveryToken: response.recoveryToken,
    previousValidForMs: fromDuration(response.previousValidFor, 0),
    revision: fromOptionalRevision(response.revision),
    replacedRevision: fromOptionalRevision(response.replacedRevision),
    ended: fromSessionEnd(response.ended),
  };
}

/** Writes a request to recover a session. */
export function toRecoverRequest(call: RecoverCall): wire.RecoverSessionRequest {
  return { ...call, restoreVersion: BigInt(call.restoreVersion ?? 0) };
}

/** Reads the reply to a recovery: the new session, or the reason there is none. */
export function fromRecoverResponse(response: wire.RecoverSessionResponse): RecoverReply {
  const outcome = fromOutcome(response.outcome);
  return {
    outcome,
    session: outcome === "valid" ? fromSession(response.session) : undefined,
    token: response.token,
    recoveryToken: response.recoveryToken,
    evicted: response.evicted,
    revision: fromOptionalRevision(response.revision),
    ended: fromSessionEnd(response.ended),
    restoredVersion: response.restoredVersion === 0n ? undefined : Number(response.restoredVersion),
  };
}

/** Writes a shorter life; nothing where none is asked for, as a client of before would. */
function toLifetime(call: LifetimeCall): wire.SessionLifetime | undefined {
  const { idleTimeoutMs, absoluteTimeoutMs, notAfterMs } = call;
  return (idleTimeoutMs ?? absoluteTimeoutMs ?? notAfterMs) === undefined
    ? undefined
    : {
        idleTimeout: idleTimeoutMs === undefined ? undefined : toDuration(idleTimeoutMs),
        absoluteTimeout:
          absoluteTimeoutMs === undefined ? undefined : toDuration(absoluteTimeoutMs),
        notAfter: toTimestamp(notAfterMs),
      };
}

/** Writes the owner that a session must have. */
function toOwner({
  tenantId,
  subject,
}: Pick<UpdateCall, "tenantId" | "subject">): Pick<
  wire.UpdateSessionRequest,
  "tenantId" | "subject"
> {
  return { tenantId, subject };
}

/** Writes a request to end a session. */
export function toRevokeRequest(call: RevokeCall, naming: Naming): wire.RevokeSessionRequest {
  const { target } = call;
  return {
    ...toOwner(call),
    target:
      target.kind === "token"
        ? { $case: "token", value: target.token }
        : {
            $case: naming === "owned" ? "ownedSessionId" : "sessionId",
            value: target.sessionId,
          },
    ...toWords(call),
  };
}

/** Reads the reply to a revocation. */
export function fromRevokeResponse(response: wire.RevokeSessionResponse): RevokeReply {
  return {
    found: response.found,
    alreadyRevoked: response.alreadyRevoked,
    revision: fromOptionalRevision(response.revision),
    achieved: fromPropagation(response.achieved),
    effectiveWithinMs: fromDuration(response.effectiveWithin, Number.POSITIVE_INFINITY),
    recoveredAs: response.recoveredSessionId === "" ? undefined : response.recoveredSessionId,
  };
}

/** Writes a request to end a subject's sessions. */
export function toRevokeSubjectRequest(call: RevokeSubjectCall): wire.RevokeSubjectSessionsRequest {
  return {
    tenantId: call.tenantId,
    subject: call.subject,
    scope: toScope(call.scope),
    ...toWords(call),
  };
}

/** Reads the reply to the revocation of a subject's sessions. */
export function fromRevokeSubjectResponse(
  response: wire.RevokeSubjectSessionsResponse,
): RevokeSubjectReply {
  return {
    revokedCountEstimate: Number(response.revokedCountEstimate),
    revision: fromOptionalRevision(response.revision),
    achieved: fromPropagation(response.achieved),
    effectiveWithinMs: fromDuration(response.effectiveWithin, Number.POSITIVE_INFINITY),
  };
}

/** Writes a request to end a tenant's sessions. */
export function toRevokeTenantRequest(call: RevokeTenantCall): wire.RevokeTenantSessionsRequest {
  return {
    tenantId: call.tenantId,
    clientId: call.clientId,
    createdBefore: toTimestamp(call.createdBeforeMs),
    dryRun: call.dryRun,
    ...toWords(call),
  };
}

/** Reads the reply to the revocation of a tenant's sessions. */
export function fromRevokeTenantResponse(
  response: wire.RevokeTenantSessionsResponse,
): RevokeTenantReply {
  return {
    matchedEstimate: Number(response.matchedEstimate),
    sampled: response.sampled,
    revisions: response.revisions.map(fromRevision),
    achieved: fromPropagation(response.achieved),
    effectiveWithinMs: fromDuration(response.effectiveWithin, Number.POSITIVE_INFINITY),
  };
}

function toScope(scope: RevokeSubjectCall["scope"]): wire.RevokeSubjectSessionsRequest["scope"] {
  switch (scope.kind) {
    case "all":
      return undefined;
    case "except":
      return { $case: "exceptSessionId", value: scope.sessionId };
    case "device":
      return { $case: "deviceId", value: scope.deviceId };
  }
}

function toWords(
  words: RevocationWords,
): Pick<
  wire.RevokeSessionRequest,
  "reason" | "initiatingEntity" | "reasonAdmin" | "reasonUser" | "propagation" | "requestId"
> {
  return {
    reason: REASONS[words.reason],
    initiatingEntity: ENTITIES[words.initiatingEntity],
    reasonAdmin: words.reasonAdmin,
    reasonUser: words.reasonUser,
    propagation: PROPAGATIONS[words.propagation],
    requestId: words.requestId,
  };
}
