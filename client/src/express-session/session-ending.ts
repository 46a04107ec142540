import type { Request } from "express";

import { isSameRevision, type Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import type { Predecessor } from "../mutations/mutation-options.ts";
import { RECHECK } from "../validation/validate-options.ts";
import { orUnavailable, type VisitState } from "../web/visit-state.ts";
import { revokeMoved } from "./old-records.ts";
import type { OldSessions } from "./old-store.ts";
import { findSuccessor } from "./successor.ts";

export type EndReason = "user-logout" | "replaced";

/** How a session or its token ended during a request. */
type Loss = "replaced" | "revoked" | "other";

/** Ends the session of one request, and remembers whether another party had ended it first. */
export class SessionEnding {
  /** The user's session that this request has tried to end. */
  previous: Session | undefined;
  /** The latest state of the session that this request has replaced. */
  latest: Session | undefined;
  /** Set if `previous` had already ended. Its data must then not log anybody in. */
  loss: Loss | undefined;
  /**
   * Set if an anonymous session had ended before this request replaced it. Such a session can hold
   * a login that `subject` does not report, which `regenerate` could copy.
   */
  anonymousLoss: Loss | undefined;
  /** The revision at which this request has ended `previous`. */
  #endedAt: Revision | undefined;
  /** The token of `previous`, if this request has ended that session with a logout. */
  #loggedOutToken: string | undefined;
  readonly #state: VisitState<Request>;
  readonly #oldSessions: OldSessions;
  /** The request's token, if it failed the binding check. It can still end its session. */
  #mismatchedToken: string | undefined;
  /** The token of `previous`, if this request has replaced that session and not logged out since. */
  #replacedToken: string | undefined;

  constructor(state: VisitState<Request>, old: OldSessions) {
    this.#state = state;
    this.#oldSessions = old;
    this.#mismatchedToken = hasOutcome(state, "binding-mismatch") ? state.token : undefined;
  }

  /**
   * Ends the browser's session, even if this request could not use it, and clears the cookie.
   * `hadLogin` says whether the request has loaded or saved a user's data.
   */
  async end(reason: EndReason, hadLogin = false): Promise<void> {
    const state = this.#state;
    state.expectChecked();
    const { session, cookies, sessions } = state;
    const isLogout = reason === "user-logout";
    const cause = { reason, initiatingEntity: "user" } as const;
    // Only a logout may use a replaced token, whose session a concurrent request has just renewed.
    // The loader reports such a token as missing once the browser seems to have no newer one.
    const isReplaced = hasOutcome(state, "rotated") || hasOutcome(state, "no-token");
    const token = (isLogout && isReplaced ? state.token : undefined) ?? this.#mismatchedToken;
    if (token !== undefined) await orUnavailable(sessions.revoke({ token }, cause));
    this.#mismatchedToken = undefined;
    const wasHidden = isLogout && (await this.endHidden());
    if (session !== undefined) await this.#endLoaded(session, reason);
    else if (hadLogin) this.loss ??= "other";
    if (isLogout) this.#replacedToken = undefined;
    const successor = isLogout ? await this.findSuccessor(this.previous?.subject) : undefined;
    if (successor !== undefined) await orUnavailable(sessions.revoke(successor, cause));
    if (token !== undefined || wasHidden || successor !== undefined) state.forget();
    const endsOldCookie = cookies !== undefined && (isLogout || token !== undefined);
    await this.#oldSessions.destroy(
      this.#oldSessions.idOf(session),
      endsOldCookie ? state.readOldCookie() : undefined,
    );
  }

  /**
   * Returns what the authority needs to refuse a login of `subject` that a revocation has missed (P-144,
   * P-177). A logout passes no data on, but some applications refresh a profile with a logout and a login.
   */
  async revocationCheck(subject: string): Promise<Predecessor | undefined> {
    const [token, replacedAt] = [this.#replacedToken ?? this.#loggedOutToken, this.#endedAt];
    if (this.previous?.subject !== subject || token === undefined) return undefined;
    return { token, replacedAt, ownRevocations: await this.#state.ownCalls.revisionsFor(subject) };
  }

  /** True if the handler's own revocation has ended `subject`'s session, as in a password change. */
  async hasEndedByOwnCall(subject: string): Promise<boolean> {
    if (this.previous?.subject !== subject) return false;
    const endedAt = this.#endedAt;
    const ownRevocations = await this.#state.ownCalls.revisionsFor(subject);
    return ownRevocations.some((revision) => isSameRevision(revision, endedAt));
  }

  /** Returns the session of `subject` that this request has replaced, if there is one. */
  predecessorOf(
    subject: string,
  ): { readonly session: Session; readonly token: string } | undefined {
    const [session, token] = [this.previous, this.#replacedToken];
    return session?.subject === subject && token !== undefined ? { session, token } : undefined;
  }

  /** Ends a moved session whose new cookie the browser has withheld. False if there is none. */
  async endHidden(): Promise<boolean> {
    const { cookies, sessions } = this.#state;
    const oldId = cookies?.hasHiddenSession === true ? this.#state.readOldCookie() : undefined;
    if (cookies === undefined || oldId === undefined) return false;
    await orUnavailable(revokeMoved(sessions, oldId));
    await this.#oldSessions.destroy(oldId);
    cookies.hasHiddenSession = false;
    return true;
  }

  /** Returns the live session with which a concurrent request has replaced this request's. */
  async findSuccessor(subject = ""): Promise<Session | undefined> {
    const previous = this.loss === "replaced" ? this.previous : undefined;
    return (
      previous && (await orUnavailable(findSuccessor(this.#state.sessions, previous, subject)))
    );
  }

  async #endLoaded(session: Session, reason: EndReason): Promise<void> {
    const state = this.#state;
    const { token = "" } = state;
    // Any request may continue its user's login without a marker, which `revocationCheck` guards.
    if (reason === "replaced" && session.subject !== "")
      await (state.login ??= { onlyFor: session.subject }).marker;
    const loss = await this.#revoke(session, token, reason);
    if (session.subject !== "") {
      this.previous = session;
      this.#replacedToken = loss === undefined ? token : undefined;
      this.#loggedOutToken = reason === "user-logout" ? token : undefined;
      this.loss ??= loss;
    } else if (reason === "replaced") this.anonymousLoss ??= loss;
    // If a concurrent request has replaced the session, the browser may have its cookie already.
    if (loss === undefined || reason !== "replaced") state.forget();
    else state.detach();
  }

  /** Returns how the session or its token had already ended, if it had. */
  async #revoke(session: Session, token: string, reason: EndReason): Promise<Loss | undefined> {
    const { sessions } = this.#state;
    // A token that a password change has replaced can still revoke its session, so check it first.
    // The hint bypasses the cache, whose lag could let such a token start a new session.
    const isReplacing = reason === "replaced";
    const hint = isReplacing && { versionHint: Number.MAX_SAFE_INTEGER };
    const checked = await sessions.validate(token, { ...RECHECK, ...hint });
    if (isReplacing && checked.kind === "valid") this.latest = checked.session;
    const isRetired = checked.kind === "invalid" && checked.outcome === "rotated" && !checked.ended;
    // A retired token must not end the session that the browser has continued with a newer one.
    if (isReplacing && isRetired && session.subject === "") return "other";
    if (isReplacing && (isRetired || checked.kind === "unavailable"))
      throw this.#state.refuse(checked);
    const cause = { reason, initiatingEntity: "user" } as const;
    const { found, alreadyRevoked, revision } = await orUnavailable(
      sessions.revoke({ token }, cause),
    );
    if (session.subject !== "") this.#endedAt = revision;
    if (checked.kind !== "invalid" && found && !alreadyRevoked) return undefined;
    // An expired session now has this request's reason, which would pass for another's.
    const hasExpired = checked.kind === "invalid" && checked.outcome.startsWith("expired");
    return hasExpired ? "other" : await this.lossOf(token);
  }

  async lossOf(token: string | undefined): Promise<Loss> {
    const checked = await this.#state.sessions.validate(token, RECHECK);
    if (checked.kind !== "invalid") return "other";
    if (checked.ended?.reason === "replaced") return "replaced";
    return checked.outcome === "revoked" ? "revoked" : "other";
  }
}

function hasOutcome({ validation }: VisitState<Request>, outcome: string): boolean {
  return validation.kind === "invalid" && validation.outcome === outcome;
}
