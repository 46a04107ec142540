import { RotateSessionRequest, type RotateSessionResponse, type Session } from "@coatcheck/proto";

import { toWireEnd, toWireOutcome, toWireRevision } from "../../session/codec/convert.ts";
import type { RotationTrigger, SessionEnd, ValidationOutcome } from "../../session/outcome.ts";
import type { Revision } from "../../session/revision.ts";
import {
  deriveRecoverySecret,
  deriveSecret,
  formatRecoveryToken,
  formatToken,
  type ParsedToken,
} from "../../session/token.ts";
import { sortedAttributes } from "../../store/codec/session-codec.ts";
import type { IdempotentRequest } from "../../store/commands/common.ts";
import { requestRecord } from "../common/idempotency.ts";
import { policyNameOf, type SessionContext } from "./session-context.ts";

/*
 * Code shared by `bind-subject.ts` and `rotate-in-place.ts`, the two paths of RotateSession.
 *
 * The new token's secret is derived from the presented secret and a 16-byte nonce that is stored
 * with the rotation. A second tab or a retry therefore gets the same new token, and the store never
 * holds a secret. The derivation key is the token's 43 secret characters, never the whole token
 * (token.ts explains why).
 *
 * The store decides what a trigger permits. Before the rotation, the handler only reads the session
 * data, because a trigger other than PERIODIC may update its authentication fields under a version
 * check.
 */

/** A rotation request with its parsed token. */
export interface RequestedRotation {
  readonly request: RotateSessionRequest;
  readonly trigger: RotationTrigger;
  readonly presented: ParsedToken;
  readonly presentedDigest: string;
  /** If true, token reuse is refused as ROTATED instead of revoking the session. */
  readonly harmlessIfLate?: boolean;
}

/** The tokens that replace a presented token. */
interface Successor {
  readonly token: string;
  readonly recoveryToken: string;
}

/** Derives the new tokens for `sessionId` from the presented secret and the rotation's nonce. */
export function deriveSuccessor(
  { presented }: Pick<RequestedRotation, "presented">,
  sessionId: string,
  nonce: Buffer,
): Successor {
  const source = { key: presented.secret, nonce };
  return {
    token: formatToken(sessionId, deriveSecret(source)),
    recoveryToken: formatRecoveryToken(sessionId, deriveRecoverySecret(source)),
  };
}

/** Builds a response without a token. */
export function refuse(
  outcome: ValidationOutcome,
  end: SessionEnd | undefined,
  revision?: Revision,
): RotateSessionResponse {
  return {
    outcome: toWireOutcome(outcome),
    session: undefined,
    token: "",
    recoveryToken: "",
    previousValidFor: undefined,
    revision: revision === undefined ? undefined : toWireRevision(revision),
    replacedRevision: undefined,
    ended: end === undefined ? undefined : toWireEnd(end),
    privateApplied: false,
    loginMarkerChecked: false,
  };
}

/** Returns the session with the AAL, AMR and authentication time that the request sets, if any. */
export function steppedUpData(data: Session, request: RotateSessionRequest): Session {
  return {
    ...data,
    aal: request.aal === 0 ? data.aal : request.aal,
    amr: request.amr.length === 0 ? data.amr : request.amr,
    authenticatedAt: request.authenticatedAt ?? data.authenticatedAt,
  };
}

/** Builds a rotation's idempotency record, which is scoped to the token and the trigger. */
export function rotationRecord({
  request,
  presented,
  presentedDigest,
  trigger,
}: RequestedRotation): IdempotentRequest | undefined {
  const at = request.authenticatedAt;
  const data = encodeLoginData(request);
  return requestRecord({
    method: "RotateSession",
    scope: [presented.sessionId, presentedDigest, trigger],
    requestId: request.requestId,
    effect: [
      request.bindSubject,
      String(request.aal),
      at === undefined ? "" : `${String(at.seconds)}.${at.nanos}`,
      ...request.amr,
      ...termsEffect(request),
      ...(data.length === 0 ? [] : ["(data)", data]),
    ],
    isSalted: data.length > 0,
  });
}

/**
 * Encodes the requested policy, lifetime and device. It returns nothing if all are unset, so that
 * an older server computes the same digest for a retry. The "(terms)" marker cannot be confused
 * with an AMR value, which has no parentheses.
 */
function termsEffect({ policy, lifetime, device }: RotateSessionRequest): (string | Buffer)[] {
  const terms = RotateSessionRequest.encode({
    ...RotateSessionRequest.create(),
    ...{ policy, lifetime, device },
  }).finish();
  return terms.length === 0 ? [] : ["(terms)", Buffer.from(terms)];
}

/** Encodes a login's attribute changes, provider, label and marker; empty if all are unset. */
export function encodeLoginData(request: RotateSessionRequest): Buffer {
  const data: RotateSessionRequest = {
    ...RotateSessionRequest.create(),
    attributes: sortedAttributes(request.attributes),
    removeAttributes: request.removeAttributes.toSorted(),
    privateAttributes: sortedAttributes(request.privateAttributes),
    provider: request.provider,
    label: request.label,
    loginMarker: request.loginMarker,
  };
  return Buffer.from(RotateSessionRequest.encode(data).finish());
}

/** True if the policy allows recovery. False if the policy is no longer configured. */
export function allowsRecovery(context: SessionContext, policyName: string): boolean {
  const policy = context.policies.get(policyNameOf(policyName));
  return policy !== undefined && policy.recoveryWindowMs > 0;
}
