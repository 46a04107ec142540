import { promisify } from "node:util";

import type { Request } from "express";

import { SessionAuthorityError } from "../base/errors.js";
import type { Session } from "../base/session.js";
import { unsignedId } from "../web/imported-cookie.js";
import type { Secret } from "../web/signatures.js";
import { orUnavailable, type VisitState } from "../web/visit-state.js";
import { dateAfter } from "./cookie-lifetime.js";
import type { OldStore, SessionOptions } from "./options.js";
import { seal, unseal } from "./sealed-id.js";
import {
  decodeSettings,
  encodeValues,
  idleTimeoutOf,
  POLICY,
  type SessionValues,
  subjectOf,
  toAttributes,
  toDraft,
} from "./session-data.js";

/**
 * Moves sessions out of express-session's store, each at its next request. The old cookie and the
 * old record stay, so instances that still run express-session keep the user logged in.
 */
export class OldSessions {
  /** The secret of cookie-parser, which only requests reveal. */
  parserSecret: string | undefined;
  readonly #options: SessionOptions;
  #hasWarned = false;

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  get #secrets(): Secret[] {
    return [this.#options.secret ?? this.parserSecret ?? []].flat();
  }

  /** Returns the id in an old cookie, unless it is forged. */
  idInCookie(value: string): string | undefined {
    return unsignedId(value, this.#secrets);
  }

  /** Returns the id that a moved session has in the old store. */
  idOf(session: Session | undefined): string | undefined {
    const sealed = decodeSettings(session?.attributes)?.oldId;
    return sealed === undefined ? undefined : unseal(sealed, this.#secrets);
  }

  /**
   * Imports the session of the request's old cookie, unless the request has a session that takes
   * precedence. Returns true if the request should now be checked again without its token.
   */
  async move(state: VisitState<Request>): Promise<boolean> {
    const options = this.#options;
    const { store, policy = POLICY, clientId = "" } = options;
    if (store === undefined) return false;
    const movedId = this.idOf(state.session);
    if (movedId !== undefined) await this.#followOldRecord(state, store, movedId);
    const id = mayMove(state) ? state.readOldCookie() : undefined;
    const record = id === undefined || id === movedId ? undefined : await read(store, id);
    if (id === undefined || record === undefined) return false;

    const draft = toDraft(record, id);
    const subject = subjectOf(draft.values, options);
    if (state.session !== undefined && subject === "") return false;
    const { deviceId = null, ...device } = state.binding;
    const importing = state.sessions.importSession(id, {
      ...(subject === "" ? { anonymous: true } : { subject }),
      policy,
      clientId,
      device: { id: deviceId, ...device },
      idleTimeoutMs: idleTimeoutOf(draft.maxAge),
      attributes: toAttributes(draft, seal(id, this.#secrets)),
    });
    try {
      return ["imported", "present"].includes(await orUnavailable(importing));
    } catch (error) {
      if (!(error instanceof SessionAuthorityError) || error.reason !== "invalid-field")
        throw error;
      // An error would lock the user out, even from the login page. The old record is untouched.
      this.#reportUnmovable(error.message);
      return false;
    }
  }

  /** Deletes the old record of a session, if it was moved. */
  async destroy(session: Session | undefined): Promise<void> {
    const { store } = this.#options;
    const id = this.idOf(session);
    if (store !== undefined && id !== undefined) await promisify(store.destroy.bind(store))(id);
  }

  #reportUnmovable(cause: string): void {
    const message = "could not move a session from the old store, so its request has no session";
    this.#options.logger?.warn(message, { cause });
    if (!this.#hasWarned) process.emitWarning(`Coatcheck: ${message}: ${cause}`);
    this.#hasWarned = true;
  }

  /** Keeps the old record alive, or ends the session if an old instance has logged the user out. */
  async #followOldRecord(state: VisitState<Request>, store: OldStore, id: string): Promise<void> {
    const { session, sessions, token = "", parts } = state;
    const record = await read(store, id);
    if (!record || subjectOf(encodeValues(record), this.#options) !== session?.subject) {
      const why = { reason: "user-logout", initiatingEntity: "user" } as const;
      await orUnavailable(sessions.revoke({ token }, why));
      state.validation = { kind: "invalid", outcome: "revoked" };
    } else if (store.touch !== undefined) {
      const { maxAge = null } = decodeSettings(session.attributes) ?? {};
      const expires = maxAge === null ? null : dateAfter(maxAge, parts.clock);
      const cookie = { ...(record["cookie"] as object), originalMaxAge: maxAge, maxAge, expires };
      await promisify(store.touch.bind(store))(id, { ...record, cookie } as never);
    }
  }
}

/** False if the request belongs to a logged-in user, or to a session that may still be live. */
function mayMove({ validation, cookies }: VisitState<Request>): boolean {
  if (cookies === undefined) return false;
  if (validation.kind !== "invalid")
    return validation.kind === "valid" && validation.session.subject === "";
  return validation.outcome !== "rotated" && validation.outcome !== "binding-mismatch";
}

async function read(store: OldStore, id: string): Promise<SessionValues | undefined> {
  try {
    return (await promisify(store.get.bind(store))(id)) ?? undefined;
  } catch (error) {
    // File-based stores report a missing session in this way.
    if (Reflect.get(Object(error) as object, "code") === "ENOENT") return undefined;
    throw error;
  }
}
