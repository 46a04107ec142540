import type { Clock } from "../base/clock.ts";
import { SessionAuthorityError } from "../base/errors.ts";
import type { Session } from "../base/session.ts";
import type { TenantSessions } from "../session-client.ts";
import { msUntil } from "./cookie-lifetime.ts";
import type { OldStore } from "./options.ts";
import { decodeSettings, type SessionValues } from "./session-data.ts";

/* Operations on one record of an express-session store. */

/** Returns a record, or undefined if there is none. */
export async function readRecord(store: OldStore, id: string): Promise<SessionValues | undefined> {
  try {
    return (await callStore<SessionValues | null>((done) => store.get(id, done))) ?? undefined;
  } catch (error) {
    // File-based stores report a missing session in this way.
    if (Reflect.get(Object(error) as object, "code") === "ENOENT") return undefined;
    throw error;
  }
}

/** Returns the owner of a session that is to move. */
export function ownerOf(subject = ""): { readonly anonymous: true } | { readonly subject: string } {
  return subject === "" ? { anonymous: true } : { subject };
}

/** True if a move has failed because the record or its id breaks a rule, such as a size limit. */
export function isUnmovable(error: unknown): error is SessionAuthorityError {
  return error instanceof SessionAuthorityError && error.reason === "invalid-field";
}

/** Ends the session that a record became, or stops its move. An id under 16 bytes never moves. */
export async function revokeMoved(sessions: TenantSessions, id: string): Promise<void> {
  if (Buffer.byteLength(id) >= 16) await sessions.revokeImported(id);
}

/** True if the record of a moved session may have expired, so that its absence is no logout. */
export function mayHaveExpired(store: OldStore, { attributes }: Session, clock: Clock): boolean {
  const { oldExpiresAtMs = Infinity } = decodeSettings(attributes) ?? {};
  return !canTouch(store) && msUntil(new Date(oldExpiresAtMs), clock) <= 0;
}

/** False if the store has no `touch`, or is known to be configured to ignore it. */
export function canTouch(store: OldStore): boolean {
  const { disableTouch, options } = store as SessionValues;
  const { disableTouch: inOptions } = Object(options) as SessionValues;
  return store.touch !== undefined && ![disableTouch, inOptions].some(Boolean);
}

/** Returns the expiry that was written with a record. A `touch` may have extended it since. */
export function expiryOf({ cookie }: SessionValues): number | undefined {
  const { expires } = Object(cookie) as { expires?: string | Date | false | null };
  const atMs = new Date(expires === false ? Number.NaN : (expires ?? Number.NaN)).getTime();
  return Number.isNaN(atMs) ? undefined : atMs;
}

/** Calls a store's method. Some also return a promise, for which `util.promisify` would warn. */
export async function callStore<Result>(
  method: (done: (error?: unknown, result?: Result) => void) => unknown,
): Promise<Result | undefined> {
  return await new Promise((resolve, reject) => {
    const returned = method((error, result) => {
      const isFailure = Boolean(error);
      // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- The store's own error
      if (isFailure) reject(error);
      else resolve(result);
    });
    Promise.resolve(returned).catch(reject);
  });
}
