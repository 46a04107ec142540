import { isDeepStrictEqual } from "node:util";

import type { Request } from "express";

import type { Session } from "../base/session.ts";
import type { Authentication } from "../web/session-actions.ts";
import type { VisitState } from "../web/visit-state.ts";
import { msUntil } from "./cookie-lifetime.ts";
import { inherit, inheritsPolicy, limitsIn, limitsOf, type LoginLimits } from "./login-limits.ts";
import type { LoginDetails, SessionOptions } from "./options.ts";
import { decodeSettings, decodeValues, type Draft } from "./session-data.ts";
import type { SessionEnding } from "./session-ending.ts";

/** An authentication that is this much older than its session had its time reported. */
const CLOCK_SKEW_MS = 60_000;

/** What a new session is created with, and what it records of its login. */
export interface LoginTerms {
  readonly details: LoginDetails;
  readonly limits?: LoginLimits;
  /** Set if the login is no new authentication. */
  readonly authentication?: Authentication;
  readonly isReported?: boolean;
}

interface LoginRequest {
  readonly state: VisitState<Request>;
  readonly options: SessionOptions;
  readonly ending: SessionEnding;
}

/** Calls the `login` option, and adds what the same user's previous session passes on. */
export async function loginTerms(
  draft: Draft,
  subject: string,
  request: LoginRequest,
): Promise<LoginTerms> {
  const { state, options, ending } = request;
  const input = await state.ownCalls.run(() =>
    options.login?.(decodeValues(draft.values), state.request.native),
  );
  const { policy, provider, ...rest } = input ?? {};
  // An explicit `undefined` must not replace the configured value.
  const given = { ...rest, ...(policy !== undefined && { policy }), ...(provider && { provider }) };
  const previous = ending.previous?.subject === subject ? ending.previous : undefined;
  // A regenerated session must escape neither its login's limits nor a logout at the provider.
  const details = previous ? inherit(given, previous, options) : given;
  const terms = { details, limits: limitsIn(details, options, state.context.clock) };
  // A time of `undefined` at a first login stores an unknown time, which must stay unknown.
  if (previous === undefined || isAuthentication(given, previous, request))
    return { ...terms, isReported: "authenticatedAtMs" in details || given.aal !== undefined };
  const kept = { ...terms, isReported: wasReported(previous, options) };
  if (state.login?.marker !== undefined)
    return { ...kept, authentication: authenticationOf(previous) };
  warnOfIgnored(given, previous, request);
  const proven = { ...authenticationOf(previous), aal: provenAal(given, previous, options) };
  if (ending.predecessorOf(subject) === undefined) {
    // After a logout or a revocation, the authority passes on no deadline, and the AAL is lost.
    const notAfterMs = Math.min(details.notAfterMs ?? Infinity, previous.absoluteExpiresAtMs);
    const authentication = weakerOf(proven, { ...details, aal: details.aal ?? 0 });
    return { ...kept, details: { ...details, notAfterMs }, authentication };
  }
  const authentication = weakerOf(proven, given);
  if (!isDeepStrictEqual(authentication, proven))
    state.context.reporter.warnOnce(
      "`login` weakened an authentication with a lower AAL, an earlier time or fewer methods, which undoes a step-up",
      "unless that is intended, return aal, amr and authenticatedAtMs only in the request that has checked the credential",
    );
  // The record of an `absoluteTimeoutMs` is slightly before the deadline, which must not move.
  const inheritedMs = given.notAfterMs === undefined ? details.notAfterMs : undefined;
  const deadline = inheritedMs !== undefined && {
    notAfterMs: Math.max(inheritedMs, previous.absoluteExpiresAtMs),
  };
  return { ...kept, details: { ...details, ...deadline }, authentication };
}

/** A reported AAL of 1 counts, as for a moved session that has none, but renews no time. */
function provenAal({ aal = 0 }: LoginDetails, previous: Session, options: SessionOptions): number {
  return options.guardLogin ? previous.aal : Math.max(previous.aal, Math.min(aal, 1));
}

function warnOfIgnored(
  given: LoginDetails,
  previous: Session,
  { state, options }: LoginRequest,
): void {
  const ignored = {
    "a higher AAL": (given.aal ?? 0) > provenAal(given, previous, options),
    "a later authenticatedAtMs": isLater(given, previous),
    "a new AMR": given.amr?.some((method) => !previous.amr.includes(method)) === true,
    "a later notAfterMs":
      (given.notAfterMs ?? 0) > (limitsOf(previous, options).notAfterMs ?? Infinity),
  };
  const [what] = Object.entries(ignored).find(([, isIgnored]) => isIgnored) ?? [];
  if (what === undefined) return;
  state.context.reporter.warnOnce(
    `ignored ${what} from \`login\`, because the request has no login marker`,
    "a route that checks a credential must call coatcheck.beginLogin() before that check",
  );
}

/** Applies the parts of a login's details that weaken an authentication, which needs no proof. */
function weakerOf(previous: Authentication, given: LoginDetails): Authentication {
  const { aal = previous.aal, authenticatedAtMs = Infinity } = given;
  const isStepDown = aal < previous.aal;
  const { amr = isStepDown ? [] : previous.amr } = given;
  const proven = previous.amr.filter((method) => amr.includes(method));
  return {
    authenticatedAtMs:
      previous.authenticatedAtMs === undefined
        ? undefined
        : Math.min(previous.authenticatedAtMs, authenticatedAtMs),
    aal: Math.min(aal, previous.aal),
    // A step-up that is ignored must not cost the user the earlier methods.
    amr: isStepDown || amr.every((method) => proven.includes(method)) ? proven : previous.amr,
  };
}

/** Logging the same user in again is also how Passport refreshes a profile, which proves nothing. */
function isAuthentication(
  given: LoginDetails,
  previous: Session,
  { state: { login }, options, ending }: LoginRequest,
): boolean {
  // `guardLogin` requires a marker of every login, whatever it reports.
  if (login?.marker === undefined) return !options.guardLogin && isNewProof(given, previous);
  if (given.authenticatedAtMs !== undefined || given.aal !== undefined) return true;
  return ending.predecessorOf(previous.subject) === undefined
    ? !inheritsPolicy(given, previous, options)
    : !wasReported(previous, options);
}

/** False for values that `login` may repeat at every call. Any login has AAL 1, so that is no step-up. */
function isNewProof(given: LoginDetails, previous: Session): boolean {
  return isLater(given, previous) || (given.aal ?? 0) > Math.max(previous.aal, 1);
}

function isLater({ authenticatedAtMs = 0 }: LoginDetails, previous: Session): boolean {
  return Math.floor(authenticatedAtMs) > (previous.authenticatedAtMs ?? 0);
}

/** Explains a refusal right after a repeated login, which would otherwise send its user in a circle. */
export function warnOfKeptTime({ session, context }: VisitState<Request>, maxAgeMs: number): void {
  if (session === undefined || decodeSettings(session.attributes)?.lineage === undefined) return;
  if (msUntil(new Date(session.createdAtMs + maxAgeMs), context.clock) < 0) return;
  context.reporter.warnOnce(
    "maxAuthAgeMs refused a user whose repeated login was no new authentication",
    "if that login checked a credential, call coatcheck.beginLogin() before the check. If the login option reports authenticatedAtMs or aal elsewhere, also report them there",
  );
}

/** True if `login` reported the authentication that a session has. */
export function wasReported(session: Session, { login }: SessionOptions): boolean {
  const settings = decodeSettings(session.attributes);
  if (login === undefined || settings === undefined) return false;
  // An older SDK keeps no record.
  const { aal, createdAtMs, authenticatedAtMs = createdAtMs } = session;
  return settings.isReported ?? (aal > 0 || authenticatedAtMs < createdAtMs - CLOCK_SKEW_MS);
}

export function authenticationOf({ authenticatedAtMs, aal, amr }: Session): Authentication {
  return { authenticatedAtMs, aal, amr };
}
