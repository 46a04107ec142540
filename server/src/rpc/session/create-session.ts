import { type CreateSessionResponse, CreateSessionRequest } from "@coatcheck/proto";
import { encodeItem } from "@coatcheck/proto/internal/item-frames";

import { toWireRevision } from "../../session/codec/convert.ts";
import type { SessionPolicy } from "../../session/policy.ts";
import {
  deriveRecoverySecret,
  deriveSecret,
  formatRecoveryToken,
  formatToken,
  mintSessionId,
  randomNonce,
  randomSecret,
  tokenDigest,
} from "../../session/token.ts";
import { sessionOf, sortedAttributes } from "../../store/codec/session-codec.ts";
import { requestRecord, requestSuperseded } from "../common/idempotency.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { effectivePolicy } from "./effective-policy.ts";
import {
  checkAttributes,
  countCreation,
  type Created,
  sessionDataOf,
  type NewSession,
  partitionFor,
  refuseUnlessCreated,
  storeNewSession,
} from "./new-session.ts";
import { inheritance } from "./predecessor.ts";
import { policyNameOf, refuseWhileStopped, type SessionContext } from "./session-context.ts";

/*
 * CreateSession, and why it is safe to retry.
 *
 * A caller that received no response does not know whether the session exists. It retries with the
 * same request id, possibly at another authority instance, and possibly before the first attempt
 * has arrived. Every attempt generates its own session id and nonce. The store keeps those of the
 * first attempt to arrive and returns them to all others. The token is derived from the caller's
 * retry secret and that nonce, so all attempts return the same token although it is never stored. A
 * retry with a different secret derives a token that does not match the stored digest, and is
 * rejected.
 */

interface IssuedTokens {
  readonly token: string;
  readonly recoveryToken: string | undefined;
}

/** Creates a session. An idempotent retry returns the session of the first attempt. */
export async function createSession(
  context: SessionContext,
  request: CreateSessionRequest,
  call: AdmittedCall,
): Promise<CreateSessionResponse> {
  refuseWhileStopped(context);
  const withPolicy = { ...request, policy: policyNameOf(request.policy) };
  const { tenantId, subject, retrySecret } = request;
  const inherited = request.predecessor && (await inheritance(context, withPolicy));
  const terms = inherited?.lifetime ? { ...withPolicy, lifetime: inherited.lifetime } : withPolicy;
  const policy = effectivePolicy(context, terms, inherited?.isAdmitted);
  checkAttributes(context, withPolicy);
  const hasPrivate = request.privateAttributes.size > 0;
  await context.rateLimits.admitCreate({ caller: call.callerKey, tenantId, subject });
  const sessionId = mintSessionId(partitionFor(withPolicy));
  const nonce = randomNonce();
  const tokens = issueTokens(sessionId, nonce, { retrySecret, policy });
  const session: NewSession = {
    data: sessionDataOf(sessionId, withPolicy, inherited?.succeeds?.sessionId),
    label: request.label,
    loginMarker: request.loginMarker,
    loginStart: request.loginStart,
    privateAttributes: request.privateAttributes,
    policy,
    nonce,
    tokenDigest: tokenDigest(tokens.token),
    recoveryToken: tokens.recoveryToken,
    request: requestRecord({
      method: "CreateSession",
      scope: [tenantId],
      requestId: request.requestId,
      effect: [argumentsOf(withPolicy)],
      isSalted:
        hasPrivate || (context.keyring.writeKey !== undefined && request.attributes.size > 0),
    }),
    audit: { method: call.origin.method, caller: call.origin.caller, origin: request.origin },
    ...inherited,
  };
  const result = refuseUnlessCreated(await storeNewSession(context, session, call));

  const issue = result.repeated ? reissueTokens(result, retrySecret, policy) : tokens;
  if (issue === undefined) {
    throw requestSuperseded(result.sessionId);
  }
  countCreation(context, result);
  if (!result.repeated) {
    const fields = { sessionId, tenantId, origin: request.origin, caller: call.caller.name };
    context.log.debug(fields, "a session was created");
  }
  return {
    session: sessionOf(result.record),
    token: issue.token,
    recoveryToken: issue.recoveryToken ?? "",
    evicted: [...result.evicted],
    revision: toWireRevision(result.revision),
    privateApplied: hasPrivate,
    loginMarkerChecked: request.loginMarker !== "",
  };
}

function issueTokens(
  sessionId: string,
  nonce: Buffer,
  { retrySecret, policy }: { readonly retrySecret: Buffer; readonly policy: SessionPolicy },
): IssuedTokens {
  const isDerived = retrySecret.length > 0;
  const source = { key: retrySecret, nonce };
  const secret = isDerived ? deriveSecret(source) : randomSecret();
  if (policy.recoveryWindowMs === 0) {
    return { token: formatToken(sessionId, secret), recoveryToken: undefined };
  }
  const recoverySecret = isDerived ? deriveRecoverySecret(source) : randomSecret();
  return {
    token: formatToken(sessionId, secret),
    recoveryToken: formatRecoveryToken(sessionId, recoverySecret),
  };
}

/** Derives the first attempt's tokens. Returns undefined without the matching retry secret. */
function reissueTokens(
  result: Created,
  retrySecret: Buffer,
  policy: SessionPolicy,
): IssuedTokens | undefined {
  if (retrySecret.length === 0) {
    return undefined;
  }
  const nonce = Buffer.from(result.nonce, "hex");
  const issue = issueTokens(result.sessionId, nonce, { retrySecret, policy });
  return tokenDigest(issue.token) === result.tokenDigest ? issue : undefined;
}

/** Encodes the arguments that determine the effect. The request id and retry secret do not. */
function argumentsOf(request: CreateSessionRequest): Buffer {
  const comparedFields: CreateSessionRequest = {
    ...request,
    attributes: sortedAttributes(request.attributes),
    privateAttributes: sortedAttributes(request.privateAttributes),
    requestId: "",
    retrySecret: Buffer.alloc(0),
    // An older instance must compute the same digest.
    predecessor: undefined,
    loginStart: undefined,
  };
  return Buffer.from(encodeItem(CreateSessionRequest, comparedFields));
}
