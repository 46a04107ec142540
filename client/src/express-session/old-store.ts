import type { Request } from "express";

import { errorClassOf, SessionAuthorityError } from "../base/errors.ts";
import type { Reporter } from "../base/reporter.ts";
import type { Session } from "../base/session.ts";
import { type MoveRefusal, movesOf } from "../mutations/moves.ts";
import type { SessionClient } from "../session-client.ts";
import { RECHECK } from "../validation/validate-options.ts";
import type { Validation } from "../validation/validation.ts";
import { unsignedId } from "../web/imported-cookie.ts";
import type { Secret } from "../web/signatures.ts";
import { orUnavailable, type VisitState } from "../web/visit-state.ts";
import { dateAfter } from "./cookie-lifetime.ts";
import { causeOf, isPermanent } from "./failures.ts";
import {
  callStore,
  canTouch,
  expiryOf,
  isUnmovable,
  mayHaveExpired,
  ownerOf,
  readRecord,
} from "./old-records.ts";
import type { OldStore, SessionOptions } from "./options.ts";
import {
  isEmptyPlaceholder,
  issuePlaceholder,
  marksBeforeLogin,
  marksInId,
  type OldSetup,
} from "./placeholders.ts";
import { seal, unseal } from "./sealed-id.ts";
import {
  decodeSettings,
  encodeValues,
  lifetimeOf,
  POLICY,
  type SessionValues,
  subjectIfKnown,
  toAttributes,
  toDraft,
} from "./session-data.ts";
import { SubjectCheck } from "./subject-check.ts";

/**
 * The result for a session that another request replaced while this one waited on the old store.
 * The browser has a newer cookie by now, so this request must not start an anonymous session.
 */
export const OVERTAKEN: Validation = { kind: "invalid", outcome: "rotated" };

/**
 * Moves sessions out of express-session's store, each at its next request. The old cookie and the
 * old record stay, so instances that still run express-session keep the user logged in.
 */
export class OldSessions {
  /** The secret of cookie-parser, which only requests reveal. */
  parserSecret: string | undefined;
  readonly #store: OldStore | undefined;
  readonly #options: SessionOptions;
  readonly #reporter: Reporter;
  readonly #subjectCheck: SubjectCheck;
  /** The decrypted ids of cached sessions. It is unused with `parserSecret`, which can change. */
  readonly #ids = new WeakMap<Session, string>();

  constructor(store: OldStore | undefined, options: SessionOptions, reporter: Reporter) {
    this.#store = store;
    this.#options = options;
    this.#reporter = reporter;
    this.#subjectCheck = new SubjectCheck(options, reporter);
  }

  get #secrets(): Secret[] {
    return [this.#options.secret ?? this.parserSecret ?? []].flat();
  }

  /** Makes revocations and subject updates reach the sessions that have not moved yet (P-172). */
  register(sessions: SessionClient): void {
    if (this.#store === undefined) return;
    movesOf(sessions).register((error) => {
      if (isPermanent(error)) this.#reporter.warn(UNREGISTERED, causeOf(error));
      else this.#reporter.log(UNREGISTERED, { cause: causeOf(error) });
    });
  }

  /** Returns the id in an old cookie, unless it is forged. */
  idInCookie(value: string): string | undefined {
    return unsignedId(value, this.#secrets);
  }

  /** Returns the id that a moved session has in the old store. */
  idOf(session: Session | undefined): string | undefined {
    if (session === undefined) return undefined;
    const sealed = decodeSettings(session.attributes)?.oldId;
    if (sealed === undefined) return undefined;
    const id = this.#ids.get(session) ?? unseal(sealed, this.#secrets);
    if (id !== undefined && this.#options.secret !== undefined) this.#ids.set(session, id);
    return id;
  }

  /** False if `move` would do nothing, because the request has no record in the old store. */
  mayHaveRecord(state: VisitState<Request>): boolean {
    if (this.#store === undefined) return false;
    if (this.idOf(state.session) !== undefined) return true;
    return mayMove(state) && state.readOldCookie() !== undefined;
  }

  /**
   * Imports the session of the request's old cookie, unless the request has a session that takes
   * precedence. Returns true if the request should now be checked again without its token.
   */
  async move(state: VisitState<Request>): Promise<boolean> {
    const store = this.#store;
    if (store === undefined) return false;
    const movedId = this.idOf(state.session);
    await this.follow(state);
    const id = mayMove(state) ? state.readOldCookie() : undefined;
    const record = id === undefined || id === movedId ? undefined : await readRecord(store, id);
    // Since the exchange failed, another request may have moved the session and logged the user in.
    const mayBeOvertaken = hasUnknownOldCookie(state);
    if (id === undefined || record === undefined) return mayBeOvertaken;
    if (isEmptyPlaceholder(id, record, this.#options)) return false;

    const draft = toDraft(record, id, encodeValues(record));
    const subject = subjectIfKnown(draft.values, this.#options);
    if (state.session !== undefined && subject === "") return false;
    if (state.reach === "neither") {
      state.warnIfPlainHttp();
      return false;
    }
    if (subject === undefined) {
      // No revocation could find the session. The record stays, and moves once `subject` is fixed.
      this.#reporter.warn(UNMOVABLE, "its user has no id, so pass a `subject` function");
      return false;
    }
    const { policy = POLICY, clientId = "" } = this.#options;
    const { deviceId = null, ...device } = state.binding;
    const oldExpiresAtMs = canTouch(store) ? undefined : expiryOf(record);
    const setup = { store, secrets: this.#secrets, options: this.#options };
    const marksDigest = await marksBeforeLogin(state, id, setup);
    const terms = {
      ...ownerOf(subject),
      policy,
      clientId,
      device: { id: deviceId, ...device },
      ...lifetimeOf(draft, { ...this.#options, oldStore: store }),
      attributes: toAttributes(draft, { oldId: seal(id, this.#secrets), oldExpiresAtMs }),
    };
    try {
      const moving = movesOf(state.sessions).move(id, terms, { marksDigest });
      const { outcome, refusal } = await orUnavailable(moving);
      if (refusal) await this.#discard(state, { id, record, ...refusal }, setup);
      return !refusal && (["imported", "present"].includes(outcome) || mayBeOvertaken);
    } catch (error) {
      if (!isUnmovable(error)) throw error;
      // An error would lock the user out, even from the login page. The old record is untouched.
      this.#reporter.warn(UNMOVABLE, error.message);
      return false;
    }
  }

  async destroy(...ids: readonly (string | undefined)[]): Promise<void> {
    const store = this.#store;
    for (const id of new Set(ids)) {
      if (store === undefined || id === undefined) continue;
      const placeholder = marksInId(id) === undefined ? undefined : await readRecord(store, id);
      if (placeholder === undefined || !isEmptyPlaceholder(id, placeholder, this.#options))
        await callStore((done) => store.destroy(id, done));
    }
  }

  /** Ends a session whose move was refused, also at the instances that still run express-session. */
  async #discard(
    state: VisitState<Request>,
    refused: MoveRefusal & { readonly id: string; readonly record: SessionValues },
    setup: OldSetup,
  ): Promise<void> {
    if (refused.overLimit) this.#reporter.warnOnce(OVER_LIMIT, OVER_LIMIT_CAUSE);
    await this.destroy(refused.id);
    // Without a placeholder, the user can still log in at this instance.
    await issuePlaceholder(state, refused, setup).catch((error: unknown) => {
      this.#reporter.warn(NO_PLACEHOLDER, errorClassOf(error));
    });
  }

  /** Keeps a moved session's old record alive, or ends the session after a logout at that record. */
  async follow(state: VisitState<Request>): Promise<void> {
    const { session, context } = state;
    const [store, id] = [this.#store, this.idOf(session)];
    if (store === undefined || id === undefined || session === undefined) return;
    const record = await readRecord(store, id);
    const { maxAge = null, oldExpiresAtMs = Infinity } = decodeSettings(session.attributes) ?? {};
    if (record === undefined) {
      if (!mayHaveExpired(store, session, context.clock)) await revoke(state, "user-logout");
    } else if (this.#subjectCheck.rejectsRecord(session, record)) {
      await revoke(state, "user-logout");
    } else if (canTouch(store)) {
      if (state.isPassive) return;
      const expires = maxAge === null ? null : dateAfter(maxAge, context.clock);
      const cookie = { ...(record["cookie"] as object), originalMaxAge: maxAge, maxAge, expires };
      try {
        await callStore((done) => store.touch?.(id, { ...record, cookie } as never, done));
      } catch (error) {
        this.#reporter.warn(UNTOUCHED, errorClassOf(error));
      }
    } else if ((expiryOf(record) ?? Infinity) !== oldExpiresAtMs) {
      if (state.validation.kind === "valid") await recordExpiry(state, session, record);
    }
  }
}

const UNMOVABLE = "could not move a session from the old store, so its request has no session";
const UNREGISTERED =
  "could not register the migration, so a revocation may miss the sessions that have not moved";
const OVER_LIMIT = "some users whose sessions have not moved must log in again";
const OVER_LIMIT_CAUSE = "the authority had no capacity to record a revocation or updateSubject";
const NO_PLACEHOLDER = "could not write an empty session to the old store after a refused move";
const UNTOUCHED = "could not touch an old record, whose expiry will log its user out";

/** Ends the request's session before its handler runs. */
export async function revoke(
  state: VisitState<Request>,
  reason: "user-logout" | "security-policy",
): Promise<void> {
  const initiatingEntity = reason === "user-logout" ? "user" : "system";
  const { sessions, token = "" } = state;
  const result = await orUnavailable(sessions.revoke({ token }, { reason, initiatingEntity }));
  state.validation = { kind: "invalid", outcome: "revoked" };
  if (!result.alreadyRevoked) return;
  const checked = await sessions.validate(token, RECHECK);
  if (checked.kind === "invalid" && checked.outcome === "rotated") state.validation = OVERTAKEN;
  else expectNewerCookie(state);
}

/** Keeps the cookie after another request's logout, which a login may have followed. */
export function expectNewerCookie({ cookies }: VisitState<Request>): void {
  if (cookies !== undefined) cookies.hasHiddenSession = true;
}

/** Records the expiry of an old record that an old instance has written since the move. */
async function recordExpiry(
  { sessions }: VisitState<Request>,
  { sessionId, attributes, version }: Session,
  record: SessionValues,
): Promise<void> {
  const settings = { ...decodeSettings(attributes), oldExpiresAtMs: expiryOf(record) };
  const set = { cookie: JSON.stringify(settings) };
  try {
    await sessions.update(sessionId, { set, expectedVersion: version });
  } catch (error) {
    // This request does not depend on it, and the next one tries again.
    if (!(error instanceof SessionAuthorityError)) throw error;
  }
}

/** True if the request has only an old cookie, for which the authority had no session. */
export function hasUnknownOldCookie({ token, validation }: VisitState<Request>): boolean {
  return token === undefined && validation.kind === "invalid" && validation.outcome === "not-found";
}

/** False if the request belongs to a logged-in user, or to a session that may still be live. */
function mayMove(state: VisitState<Request>): boolean {
  const { validation, cookies, token } = state;
  // The request that revoked this token first may have found a later login at an old instance.
  if (cookies === undefined || (cookies.hasHiddenSession && token === undefined)) return false;
  if (validation.kind !== "invalid") return state.session?.subject === "";
  return validation.outcome !== "rotated" && validation.outcome !== "binding-mismatch";
}
