import { hasSignedSessionShape } from "@coatcheck/proto/internal/signed-session";

import { SessionAuthorityError } from "../base/errors.ts";
import { InvalidArgumentError } from "../base/invalid-argument.ts";
import type { Token } from "../base/token.ts";
import {
  ADAPTER_REQUEST,
  type AdapterRequest,
  type DelegationTerms,
  mayBeRetired,
} from "../validation/delegator.ts";
import {
  encodeForwarded,
  type Forwarded,
  FORWARDED_HEADER,
  SIGNED_SESSION_HEADER,
} from "./forwarding.ts";
import { SessionRefusal } from "./refusal.ts";
import type { RequestSession } from "./request-session.ts";
import { SessionActions } from "./session-actions.ts";
import { orUnavailable, type VisitState } from "./visit-state.ts";

/**
 * Exchanges the request's token for a delegation token, for example to put it into a job. Rejects
 * with a `SessionRefusal` if the request has no valid session, has a delegation token itself, or
 * the authority is unavailable. Requires the `issuer` role.
 */
export async function delegationToken(
  coatcheck: RequestSession,
  terms: DelegationTerms,
): Promise<Token> {
  return (await exchange(stateOf(coatcheck), terms, false)).token;
}

async function exchange(
  state: VisitState<unknown>,
  terms: DelegationTerms,
  isHeader: boolean,
): Promise<{ readonly token: Token; readonly signedSession: Token | undefined }> {
  const { session, staleMaxMs, admitted } = state;
  if (state.gateRefusal !== undefined) throw state.gateRefusal;
  state.expectGuestSeen();
  state.sessionData?.expectSameUser();
  if (session === undefined) throw state.refuse();
  state.expectOwnToken();
  const request: AdapterRequest = {
    isHeader,
    staleMaxMs,
    isStale: state.validation.kind === "stale",
    // The handler may have started another session.
    admitted: admitted?.session.sessionId === session.sessionId ? admitted : undefined,
  };
  const options = { ...terms, binding: state.binding, [ADAPTER_REQUEST]: request };
  const result = await orUnavailable(
    state.sessions.delegate(state.token, options).catch((cause: unknown) => {
      if (!(cause instanceof SessionAuthorityError)) throw cause;
      if (cause.reason !== "key-unavailable" && cause.reason !== "not-implemented") throw cause;
      state.context.reporter.warnOnce("could not get a delegation token", cause.message);
      throw new SessionRefusal("unavailable", { cause });
    }),
  );
  state.admitted = request.admitted;
  if (result.kind === "delegated")
    return { token: result.token, signedSession: request.signedSession };
  const { validation } = state;
  const refusal = state.refuse(result);
  // The next call may reach an instance that can verify the proof.
  if (request.admitted && mayBeRetired(result)) state.validation = validation;
  throw refusal;
}

/**
 * Returns the HTTP headers or gRPC metadata entries for calling a service on the user's behalf: a
 * delegation token, the session's version and, if the authority issues one, a signed session. The
 * token lasts up to an hour and is reused, so call this for each request. It rejects like
 * `delegationToken`.
 */
export async function delegationHeaders(
  coatcheck: RequestSession,
  terms: DelegationTerms,
): Promise<Record<string, string>> {
  const state = stateOf(coatcheck);
  const { token, signedSession } = await exchange(state, terms, true);
  const forwarded = { version: state.session?.version };
  return headersOf(token.reveal(), forwarded, signedSession?.reveal());
}

/**
 * Returns the HTTP headers or gRPC metadata entries that pass the request's own token on to another
 * service. If that is the user's token, they include the user's device data, and anyone who reads
 * them can act as the user anywhere, so a gateway should use `delegationHeaders`.
 *
 * The result is empty if the request has no valid session. Throws a `SessionRefusal` with status
 * 503 if the session could not be checked.
 */
export function forwardingHeaders(coatcheck: RequestSession): Record<string, string> {
  const state = stateOf(coatcheck);
  const { token = "", binding, session, validation, isPassive, isDelegated } = state;
  if (validation.kind === "unavailable") throw state.refuse();
  state.expectGuestSeen();
  state.sessionData?.expectSameUser();
  if (session === undefined) return {};
  const forwarded = { version: session.version, ...(!isDelegated && { binding, isPassive }) };
  // The caller chose this value, and the next service may be able to read what this one could not.
  const { signedSession = "" } = state;
  return headersOf(
    token,
    forwarded,
    hasSignedSessionShape(signedSession) ? signedSession : undefined,
  );
}

function headersOf(
  token: string,
  forwarded: Partial<Forwarded>,
  signedSession: string | undefined,
): Record<string, string> {
  return {
    authorization: `Bearer ${token}`,
    [FORWARDED_HEADER]: encodeForwarded(forwarded),
    ...(signedSession !== undefined && { [SIGNED_SESSION_HEADER]: signedSession }),
  };
}

function stateOf(coatcheck: RequestSession): VisitState<unknown> {
  if (coatcheck instanceof SessionActions) return SessionActions.stateOf(coatcheck);
  throw new InvalidArgumentError(
    "coatcheck",
    "the session object of a request, such as request.coatcheck",
  );
}
