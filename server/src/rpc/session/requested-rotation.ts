import { RotateSessionRequest, type RotateSessionResponse, type Session } from "@coatcheck/proto";

import { toWireEnd, toWireOutcome, toWireRevision } from "../../codec/convert.js";
import type { RotationTrigger, SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import type { Revision } from "../../session/revision.js";
import {
  deriveRecoverySecret,
  deriveSecret,
  formatRecoveryToken,
  formatToken,
  type ParsedToken,
} from "../../session/token.js";
import type { RequestRecord } from "../../store/commands/request.js";
import { requestRecord } from "../calls/idempotent-call.js";
import { policyNameOf, type SessionEnvironment } from "./session-environment.js";

/*
 * The parts that both halves of RotateSession share.
 *
 * A successor's secret is derived from the presented one and a 16-byte nonce that the
 * store keeps with the rotation, so that a second tab, or a repeat, is handed the same
 * successor and the store never holds a secret. The key is the presented token's 43
 * secret characters and never the whole token (token.ts says why).
 *
 * The store decides what a trigger permits. Only the facts are read here, before the
 * rotation: a trigger other than PERIODIC may raise them, under a version check.
 */

/** A rotation that was asked for, with its token parsed. */
export interface RequestedRotation {
  readonly request: RotateSessionRequest;
  readonly trigger: RotationTrigger;
  readonly presented: ParsedToken;
  readonly presentedDigest: string;
}

/** The tokens that follow a presented one. */
interface Successor {
  readonly token: string;
  readonly recoveryToken: string;
}

/** Derives the tokens of `sessionId` that follow the presented one, by the rotation's nonce. */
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

/** Makes the answer that hands out no token. */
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
  };
}

/** Raises facts to those that the request gives; the others stay. */
export function raisedFacts(facts: Session, request: RotateSessionRequest): Session {
  return {
    ...facts,
    aal: request.aal === 0 ? facts.aal : request.aal,
    amr: request.amr.length === 0 ? facts.amr : request.amr,
    authenticatedAt: request.authenticatedAt ?? facts.authenticatedAt,
  };
}

/** Makes the request record of a rotation. Another token or trigger is another rotation. */
export function rotationRecord({
  request,
  presented,
  presentedDigest,
  trigger,
}: RequestedRotation): RequestRecord | undefined {
  const at = request.authenticatedAt;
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
    ],
  });
}

/**
 * Encodes the terms of a new session. There is nothing where there are none, so that a version of
 * before knows the repeat; the brackets keep them apart from a method of authentication.
 */
function termsEffect({ policy, lifetime, device }: RotateSessionRequest): (string | Buffer)[] {
  const terms = RotateSessionRequest.encode({
    ...RotateSessionRequest.create(),
    ...{ policy, lifetime, device },
  }).finish();
  return terms.length === 0 ? [] : ["(terms)", Buffer.from(terms)];
}

/** True if sessions of a policy can be recovered. Those of a policy that is gone cannot. */
export function allowsRecovery(environment: SessionEnvironment, policyName: string): boolean {
  const policy = environment.policies.get(policyNameOf(policyName));
  return policy !== undefined && policy.recoveryWindowMs > 0;
}
