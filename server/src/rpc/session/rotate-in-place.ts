import { randomBytes } from "node:crypto";

import { type RotateSessionRequest, type RotateSessionResponse, Session } from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { millisToDuration, toWireOutcome, toWireRevision } from "../../session/codec/convert.ts";
import { tokenDigest } from "../../session/token.ts";
import {
  encodeSessionData,
  sessionOf,
  toStatedAuthentication,
} from "../../store/codec/session-codec.ts";
import type { Precondition } from "../../store/commands/common.ts";
import type { RotateCommand, RotateResult } from "../../store/commands/rotate-session.ts";
import { preconditionOf } from "../auth/authorization.ts";
import { refuseReusedId, requestSuperseded } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { isAnonymous } from "./change-quota.ts";
import {
  allowsRecovery,
  deriveSuccessor,
  steppedUpData,
  refuse,
  type RequestedRotation,
  rotationRecord,
} from "./requested-rotation.ts";
import { CONFLICT_ATTEMPTS_MAX, type SessionContext } from "./session-context.ts";
import { versionConflict } from "./update-session.ts";

/** The final result of a rotation, after any retries for version conflicts. */
type FinalRotation = Exclude<RotateResult, { kind: "version-conflict" | "request-id-reused" }>;

/**
 * Replaces a session's token and keeps its id. `bind-subject.ts` handles rotations that assign a
 * subject.
 */
export async function rotateInPlace(
  context: SessionContext,
  rotation: RequestedRotation,
  call: AdmittedCall,
): Promise<RotateSessionResponse> {
  const attempt = { caller: call.callerKey, tenantId: rotation.request.tenantId };
  await context.rateLimits.admitChange(attempt, () =>
    isAnonymous(
      context,
      rotation.presented.sessionId,
      preconditionOf(call.caller, rotation.request),
    ),
  );
  const response = isStepUp(rotation.request)
    ? await context.sessionLocks.runExclusive(rotation.presented.sessionId, () =>
        rotate(context, rotation, call),
      )
    : await rotate(context, rotation, call);
  if (response.token !== "") await context.rateLimits.countChange(attempt, response.session);
  return response;
}

async function rotate(
  context: SessionContext,
  rotation: RequestedRotation,
  call: AdmittedCall,
): Promise<RotateSessionResponse> {
  const nonce = randomBytes(16);
  const eventId = randomBase62(22);
  const precondition = preconditionOf(call.caller, rotation.request);
  for (let attempt = 1; ; attempt += 1) {
    // The deadline may have passed while the call waited for other changes to this session.
    call.check();
    const dataUpdate = isStepUp(rotation.request)
      ? await stepUpUpdate(context, rotation, precondition)
      : undefined;
    if (dataUpdate === "not-found") {
      return refuse("not-found", undefined);
    }
    call.check();
    const command = { ...toCommand(rotation, { nonce, eventId, dataUpdate }), precondition };
    const result = refuseReusedId(await context.store.rotate({ ...command, audit: call.origin }));
    if (result.kind !== "version-conflict") {
      return respond(context, rotation, { result, nonce: command.nonce });
    }
    if (attempt === CONFLICT_ATTEMPTS_MAX) {
      throw versionConflict(result.version);
    }
  }
}

function isStepUp(request: RotateSessionRequest): boolean {
  return request.aal !== 0 || request.amr.length > 0 || request.authenticatedAt !== undefined;
}

async function stepUpUpdate(
  context: SessionContext,
  rotation: RequestedRotation,
  precondition: Precondition | undefined,
): Promise<RotateCommand["dataUpdate"] | "not-found"> {
  const record = await context.store.read(rotation.presented.sessionId, precondition);
  if (record === undefined) {
    return "not-found";
  }
  const data = steppedUpData(Session.decode(record.data), rotation.request);
  return {
    data: encodeSessionData(data),
    expectedVersion: record.version,
    authentication: toStatedAuthentication(
      { ...data, authenticatedAt: rotation.request.authenticatedAt },
      context.clock.wallMs(),
    ),
  };
}

function toCommand(
  rotation: RequestedRotation,
  { nonce, eventId, dataUpdate }: Pick<RotateCommand, "eventId" | "dataUpdate"> & { nonce: Buffer },
): RotateCommand {
  const { sessionId } = rotation.presented;
  const successor = deriveSuccessor(rotation, sessionId, nonce);
  return {
    sessionId,
    presentedDigest: rotation.presentedDigest,
    trigger: rotation.trigger,
    successorDigest: tokenDigest(successor.token),
    nonce: nonce.toString("hex"),
    // Always store a recovery digest, because the policy is known only after the rotation. If the
    // policy forbids recovery, the token is never returned, so its digest is harmless.
    recoveryDigest: tokenDigest(successor.recoveryToken),
    harmlessIfLate: rotation.harmlessIfLate,
    dataUpdate,
    request: rotationRecord(rotation),
    eventId,
  };
}

function respond(
  context: SessionContext,
  rotation: RequestedRotation,
  { result, nonce }: { result: FinalRotation; nonce: string },
): RotateSessionResponse {
  switch (result.kind) {
    case "rotated":
      if (result.nonce === nonce) context.counters.countEvents(1);
      return rotatedResponse(context, rotation, result);
    case "refused":
      // A rejection has a revision only if token reuse caused the session to be revoked.
      if (result.revision !== undefined) {
        context.counters.countRevoked("token-reuse", 1);
      }
      return refuse(result.outcome, result.end, result.revision);
    case "superseded":
      throw requestSuperseded(result.sessionId);
  }
}

/** Builds the response with the new tokens. */
export function rotatedResponse(
  context: SessionContext,
  rotation: RequestedRotation,
  result: Pick<
    Extract<RotateResult, { kind: "rotated" }>,
    "record" | "nonce" | "revision" | "previousValidForMs"
  >,
): RotateSessionResponse {
  const { record } = result;
  const nonce = Buffer.from(result.nonce, "hex");
  const successor = deriveSuccessor(rotation, record.sessionId, nonce);
  const session = sessionOf(record);
  return {
    outcome: toWireOutcome("valid"),
    session,
    token: successor.token,
    recoveryToken: allowsRecovery(context, session.policy) ? successor.recoveryToken : "",
    previousValidFor: millisToDuration(result.previousValidForMs),
    revision: toWireRevision(result.revision),
    replacedRevision: undefined,
    ended: undefined,
    privateApplied: false,
    loginMarkerChecked: false,
  };
}
