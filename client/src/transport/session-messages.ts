import * as wire from "@coatcheck/proto";
import { hasSignedSessionShape } from "@coatcheck/proto/internal/signed-session";

import { unusableReply } from "../base/errors.ts";
import { isSameRevision } from "../base/revision.ts";
import type { ImportOutcome, ValidationReply } from "../base/session.ts";
import { Token } from "../base/token.ts";
import { fromItemStatus } from "./service-error.ts";
import type {
  ValidateCall,
  ValidateReply,
  CreateCall,
  ImportCall,
  ImportReply,
  CreateReply,
  DelegateCall,
  DelegateReply,
  LifetimeCall,
  ListReply,
  LookupReply,
  RecoverCall,
  RecoverReply,
  ReportCall,
  RotateCall,
  RotateReply,
  SessionDataCall,
  SessionUse,
  SignedSessionReply,
  UpdateCall,
  UpdateReply,
  UpdateSubjectCall,
  UpdateSubjectReply,
  RevocationWords,
  RevokeCall,
  RevokedSession,
  RevokeProviderCall,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RevokeTenantCall,
  RevokeTenantReply,
} from "./transport.ts";
import {
  fromOutcome,
  OUTCOMES,
  TRIGGERS,
  ENTITIES,
  fromPropagation,
  PROPAGATIONS,
  REASONS,
} from "./wire-enums.ts";
import { fromSession, fromSessionEnd, toProvider } from "./wire-session.ts";
import {
  fromDuration,
  fromOptionalRevision,
  toDuration,
  toRevision,
  toTimestamp,
  fromRevision,
} from "./wire-values.ts";

const NO_BYTES = Buffer.alloc(0);

const OMISSIONS = new Map<wire.SignedSessionOmission, DelegateReply["omission"]>([
  [wire.SignedSessionOmission.TOO_LONG, "too-long"],
  [wire.SignedSessionOmission.NO_RECIPIENT, "no-recipient"],
]);

const IMPORT_OUTCOMES = new Map<wire.ImportOutcome, ImportOutcome>([
  [wire.ImportOutcome.IMPORTED, "imported"],
  [wire.ImportOutcome.PRESENT, "present"],
  [wire.ImportOutcome.ENDED, "ended"],
  [wire.ImportOutcome.EXPIRED, "expired"],
  [wire.ImportOutcome.OVER_LIMIT, "over-limit"],
  // This is what the dry run's import would return.
  [wire.ImportOutcome.MISSING, "imported"],
]);

/**
 * Encodes a validation request. It never carries requirements, a binding or an audience: the client
 * checks those itself, so that it can cache the session independently of any one call's conditions.
 */
export function toValidateRequest(call: ValidateCall): wire.ValidateSessionRequest {
  return {
    tenantId: call.tenantId,
    anyTenant: call.anyTenant && { tenantIds: [...call.anyTenant] },
    token: call.token,
    delegationToken: call.delegationToken ?? "",
    wantsProof: call.token === "" ? undefined : true,
    tokenProof: call.tokenProof,
    headerAudiences: toAudiences(call),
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

function toAudiences(call: Pick<ValidateCall, "headerAudiences">): wire.Audience[] {
  return call.headerAudiences?.map((callers) => ({ callers: [...callers] })) ?? [];
}

/**
 * Decodes a validation response. A valid response must have a session, unless the request was for a
 * followed session. A missing duration is read as zero, so that it cannot allow caching.
 */
export function fromValidateResponse(
  response: wire.ValidateSessionResponse,
  call: Pick<ValidateCall, "followed">,
): ValidateReply {
  const hasSession = fromOutcome(response.outcome) === "valid" && call.followed === undefined;
  return toValidationReply(response, hasSession ? fromSession(response.session) : undefined);
}

function toValidationReply(
  response: wire.ValidateSessionResponse,
  session: ValidationReply["session"],
): ValidateReply {
  const issuedRevision = fromOptionalRevision(response.issued);
  const tokenFamily = fromOptionalRevision(response.tokenFamily);
  return {
    outcome: fromOutcome(response.outcome),
    session,
    asOf: fromOptionalRevision(response.asOf),
    issued: issuedRevision,
    validForMs: fromDuration(response.validFor, 0),
    superseded: response.superseded,
    authenticationAgeMs:
      response.authenticationAge === undefined
        ? undefined
        : fromDuration(response.authenticationAge, 0),
    cacheable: response.cacheable,
    maxStalenessMs: fromDuration(response.maxStaleness, 0),
    // Most sessions still have their first token family, so share one object to save cache memory.
    tokenFamily: isSameRevision(tokenFamily, issuedRevision) ? issuedRevision : tokenFamily,
    recoverableForMs: response.recoverableFor && fromDuration(response.recoverableFor, 0),
    delegationValidForMs:
      response.delegationValidFor && fromDuration(response.delegationValidFor, 0),
    delegationKey: response.delegationKey,
    tokenProof: response.tokenProof,
    touchDueInMs: response.touchDueIn && fromDuration(response.touchDueIn, 0),
    delegations:
      response.delegations.length === 0
        ? undefined
        : response.delegations.map(fromCarriedDelegation),
    ended: fromSessionEnd(response.ended),
  };
}

export function toDelegateRequest(call: DelegateCall): wire.DelegateSessionRequest {
  const { tenantId, token, audience, lifetimeMs, forHeader, tokenProof } = call;
  const lifetime = lifetimeMs === undefined ? undefined : toDuration(lifetimeMs);
  const request = { tenantId, token, audience: [...audience], lifetime, forHeader, tokenProof };
  return { ...request, wantsSignedSession: forHeader === true ? true : undefined };
}

export function fromDelegateResponse(response: wire.DelegateSessionResponse): DelegateReply {
  return {
    outcome: fromOutcome(response.outcome),
    token: response.delegationToken,
    delegationKey: response.delegationKey,
    renewInMs: response.renewIn && fromDuration(response.renewIn, 0),
    validForMs: fromDuration(response.validFor, 0),
    ended: fromSessionEnd(response.ended),
    signedSession: response.signedSession && fromSignedSession(response.signedSession),
    omission: OMISSIONS.get(response.omission),
  };
}

function fromCarriedDelegation(response: wire.DelegateSessionResponse): DelegateReply | undefined {
  return response.outcome === OUTCOMES.valid ? fromDelegateResponse(response) : undefined;
}

function fromSignedSession(signed: wire.SignedSession): SignedSessionReply | undefined {
  const asOf = fromOptionalRevision(signed.asOf);
  if (asOf === undefined || !hasSignedSessionShape(signed.value)) return undefined;
  const validForMs = fromDuration(signed.validFor, 0);
  return { value: new Token(signed.value), asOf, version: Number(signed.version), validForMs };
}

export function toTouchRequest(touches: readonly SessionUse[]): wire.TouchSessionsRequest {
  return {
    items: touches.map((touch) => ({
      tenantId: touch.tenantId,
      sessionId: touch.sessionId,
      tokenSha256: Buffer.from(touch.digest, "hex"),
      idleFor: toDuration(touch.idleForMs),
    })),
  };
}

export function toReportRefusalsRequest(call: ReportCall): wire.ReportRefusalsRequest {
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
    ...toSessionData(call),
    actor: call.actor,
    requestId: call.requestId,
    retrySecret: call.retrySecret,
    lifetime: toLifetime(call),
    predecessor: call.predecessor && {
      token: call.predecessor.token,
      continuesLogin: call.predecessor.continuesLogin,
      keepsDeadline: call.predecessor.keepsDeadline,
      inheritsRevocation: true,
      baseVersion: toVersion(call.predecessor.baseVersion),
      replacedAt: call.predecessor.replacedAt && toRevision(call.predecessor.replacedAt),
      ownRevocations: (call.predecessor.ownRevocations ?? []).map(toRevision),
    },
  };
}

function toVersion(version: number | undefined): bigint | undefined {
  return version === undefined ? undefined : BigInt(version);
}

export function fromCreateResponse(response: wire.CreateSessionResponse): CreateReply {
  return {
    session: fromSession(response.session),
    token: response.token,
    recoveryToken: response.recoveryToken,
    evicted: response.evicted,
    revision: fromOptionalRevision(response.revision),
  };
}

export function toImportRequest(call: ImportCall): wire.ImportSessionsRequest {
  const { tenantId, foreignId, move } = call;
  const createRequest = {
    ...toCreateRequest(call),
    tenantId: "",
    requestId: "",
    retrySecret: NO_BYTES,
  };
  const items = [{ foreignId, session: createRequest, idleExpiresAt: undefined, move }];
  return { tenantId, items, dryRun: move?.isDryRun === true };
}

/** Decodes the ImportSessions response for one session. Throws that session's error. */
export function fromImportResponse({ results }: wire.ImportSessionsResponse): ImportReply {
  const [result] = results;
  if (result?.error !== undefined) throw fromItemStatus("ImportSessions", result.error);
  const outcome = result && IMPORT_OUTCOMES.get(result.outcome);
  if (outcome === undefined) throw unusableReply("the outcome of the import is missing");
  return { outcome, refusal: result?.refusal };
}

function toSessionData(
  call: SessionDataCall,
): Pick<
  wire.CreateSessionRequest,
  "attributes" | "privateAttributes" | "provider" | "label" | "loginMarker" | "loginStart"
> {
  return {
    attributes: new Map(call.attributes),
    privateAttributes: new Map(call.privateAttributes),
    provider: call.provider && toProvider(call.provider),
    label: call.label ?? "",
    loginMarker: call.loginMarker ?? "",
    loginStart: call.loginStart && {
      position: call.loginStart.position.map(toRevision),
      age: toDuration(call.loginStart.ageMs),
      ownCalls: (call.loginStart.ownCalls ?? []).map(toRevision),
    },
  };
}

export function fromListResponse(response: wire.ListSessionsResponse): ListReply {
  return { sessions: response.sessions.map(fromSession), nextPageToken: response.nextPageToken };
}

export function fromLookupResponse(response: wire.LookupSessionsResponse): LookupReply {
  const { sessions, wasImported, truncated } = response;
  return { sessions: sessions.map(fromSession), wasImported, isTruncated: truncated };
}

export function toUpdateRequest(call: UpdateCall): wire.UpdateSessionRequest {
  return {
    tenantId: call.tenantId,
    subject: call.subject,
    sessionId: "",
    ownedSessionId: call.sessionId,
    set: new Map(call.set),
    remove: [...call.remove],
    setPrivate: new Map(call.setPrivate),
    removePrivate: [...call.removePrivate],
    idleTimeout: toTimeout(call.idleTimeoutMs),
    expectedVersion: toVersion(call.expectedVersion),
    baseVersion: toVersion(call.baseVersion),
    // This field is part of the request's digest, so every release must send the same value.
    invalidateCaches: (call.invalidateCaches ?? call.set.size + call.remove.length > 0) !== false,
    writeEvent: call.invalidateCaches === "any-change" ? undefined : call.invalidateCaches,
    tokenSha256: Buffer.from(call.tokenDigest ?? "", "hex"),
    token: call.token,
    headerAudiences: toAudiences(call),
    requestId: call.requestId,
  };
}

export function fromUpdateResponse(response: wire.UpdateSessionResponse): UpdateReply {
  const session = fromSession(response.session);
  return {
    session,
    validation: response.validation && toValidationReply(response.validation, session),
    revision: fromOptionalRevision(response.revision),
    idleTimeoutMs: response.idleTimeout && fromDuration(response.idleTimeout, 0),
  };
}

export function toUpdateSubjectRequest(call: UpdateSubjectCall): wire.UpdateSubjectSessionsRequest {
  const { set, remove, propagation } = call;
  return {
    ...call,
    set: new Map(set),
    remove: [...remove],
    propagation: PROPAGATIONS[propagation],
  };
}

export function fromUpdateSubjectResponse(
  response: wire.UpdateSubjectSessionsResponse,
): UpdateSubjectReply {
  return {
    updatedCount: response.updatedCount,
    revision: fromOptionalRevision(response.revision),
    achieved: fromPropagation(response.achieved),
    effectiveWithinMs: fromDuration(response.effectiveWithin, Number.POSITIVE_INFINITY),
  };
}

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
    ...toSessionData(call),
    removeAttributes: [...call.removeAttributes],
  };
}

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

export function toRecoverRequest(call: RecoverCall): wire.RecoverSessionRequest {
  return { ...call, restoreVersion: BigInt(call.restoreVersion ?? 0) };
}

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

/** Encodes the lifetime options. Without any, the field is omitted. */
function toLifetime(call: LifetimeCall): wire.SessionLifetime | undefined {
  const { idleTimeoutMs, absoluteTimeoutMs, notAfterMs } = call;
  return (idleTimeoutMs ?? absoluteTimeoutMs ?? notAfterMs) === undefined
    ? undefined
    : {
        idleTimeout: toTimeout(idleTimeoutMs),
        maxIdleTimeout: toTimeout(call.maxIdleTimeoutMs),
        absoluteTimeout: toTimeout(absoluteTimeoutMs),
        notAfter: toTimestamp(notAfterMs),
      };
}

function toTimeout(timeoutMs: number | undefined): wire.Duration | undefined {
  return timeoutMs === undefined ? undefined : toDuration(timeoutMs);
}

export function toRevokeRequest(call: RevokeCall): wire.RevokeSessionRequest {
  const { target } = call;
  return {
    tenantId: call.tenantId,
    subject: call.subject,
    target:
      target.kind === "token"
        ? { $case: "token", value: target.token }
        : { $case: "ownedSessionId", value: target.sessionId },
    ownPredecessorId: call.ownPredecessorId ?? "",
    ...toRevocationFields(call),
  };
}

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

export function toRevokeSubjectRequest(call: RevokeSubjectCall): wire.RevokeSubjectSessionsRequest {
  return {
    tenantId: call.tenantId,
    subject: call.subject,
    scope: toScope(call.scope),
    ...toRevocationFields(call),
  };
}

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

export function toRevokeProviderRequest(
  call: RevokeProviderCall,
): wire.RevokeProviderSessionsRequest {
  return {
    ...call,
    logout: toProvider(call.logout),
    reason: REASONS[call.reason],
    initiatingEntity: ENTITIES[call.initiatingEntity],
  };
}

export function fromRevokeProviderResponse(
  response: wire.RevokeProviderSessionsResponse,
): RevokedSession[] {
  return response.sessions.map(({ sessionId, revision }) => ({
    sessionId,
    revision: fromOptionalRevision(revision),
  }));
}

export function toRevokeTenantRequest(call: RevokeTenantCall): wire.RevokeTenantSessionsRequest {
  return {
    tenantId: call.tenantId,
    clientId: call.clientId,
    createdBefore: toTimestamp(call.createdBeforeMs),
    dryRun: call.dryRun,
    ...toRevocationFields(call),
  };
}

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

function toRevocationFields(
  fields: RevocationWords,
): Pick<
  wire.RevokeSessionRequest,
  "reason" | "initiatingEntity" | "reasonAdmin" | "reasonUser" | "propagation" | "requestId"
> {
  return {
    reason: REASONS[fields.reason],
    initiatingEntity: ENTITIES[fields.initiatingEntity],
    reasonAdmin: fields.reasonAdmin,
    reasonUser: fields.reasonUser,
    propagation: PROPAGATIONS[fields.propagation],
    requestId: fields.requestId,
  };
}
