// Lets the authority refuse a login that a revocation has overtaken (P-170).

import { SessionAuthorityError } from "../base/errors.ts";
import type { Reporter } from "../base/reporter.ts";
import type { GuardedLogin } from "../mutations/mutation-options.ts";
import { SessionRefusal } from "./refusal.ts";
import type { VisitState } from "./visit-state.ts";

/**
 * Returns the marker that `guardLogin` or the handler has taken, if there is one. Throws if the login
 * should have one. A later step of a login would otherwise be checked only from its own arrival.
 */
export async function markerOf<Native>(
  { login, context }: VisitState<Native>,
  subject: string,
): Promise<string | undefined> {
  if (login !== undefined && (login.onlyFor ?? subject) === subject) return await login.marker;
  if (context.options.guardLogin === undefined) return undefined;
  throw new Error(
    "Cannot log the user in: guardLogin does not select this request. Select the first step of every login, sign-up, provider callback and impersonation, or call coatcheck.beginLogin() before you check the credential. A later step calls coatcheck.continueLogin() with the first step's marker",
  );
}

/** Returns the options with which the authority checks a request's login. */
export async function loginCheck<Native>(
  state: VisitState<Native>,
  subject: string,
): Promise<GuardedLogin> {
  const loginMarker = await markerOf(state, subject);
  const ownCalls = await state.ownCalls.revisionsFor(subject);
  const { arrival, context } = state;
  // The authority refuses a login without a position.
  const ageMs = (arrival && context.arrivals?.ageOf(arrival)) ?? 0;
  const loginStart = { position: arrival?.position ?? [], ageMs, ownCalls };
  return loginMarker === undefined ? { loginStart } : { loginStart, loginMarker };
}

/** Explains a refused login, and prepares the user's next attempt. Returns the error to throw. */
export async function explainRefusal<Native>(
  { arrival, login, context }: VisitState<Native>,
  error: unknown,
): Promise<unknown> {
  const cause = error instanceof SessionAuthorityError && error.metadata.get("login_marker");
  if (typeof cause !== "string" || login?.marker !== undefined) return error;
  if (cause !== "unchecked" && arrival?.isStale === false) {
    warnOfRevokedLogin(context.reporter);
    return error;
  }
  // The event may be from before the request, or the client may not have heard of a failover.
  await context.arrivals?.refresh();
  if (arrival === undefined || arrival.position.length === 0) {
    context.reporter.warn(
      "refused a login, because the client has no position in the revocation log",
      "the authority may have been unreachable. If this lasts, see status().lastFailure, and check that the adapter has a whole client with the validator role",
    );
  }
  return new SessionRefusal("unavailable", { cause: error });
}

export function warnOfRevokedLogin(reporter: Reporter): void {
  reporter.warnOnce(
    "refused a login, because the user's sessions were revoked or changed during the request",
    "that is right after a ban or a password reset. If the handler caused it, call coatcheck.beginLogin() afterwards. The adapter cannot see a call that another service makes, or one after a callback that loses the request's context, as those of bcrypt and connection pools do",
  );
}
