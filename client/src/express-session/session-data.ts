import { describeValue } from "../base/invalid-argument.ts";
import type { Session } from "../base/session.ts";
import { PERSISTENT_ATTRIBUTE } from "../web/session-cookies.ts";
import { timeoutOf } from "./old-settings.ts";
import { lazyValues } from "./request-values.ts";
import { decode, encode, isReserved } from "./value-codec.ts";

/*
 * Converts between `req.session` and attributes. Each top-level key is one attribute, so requests
 * that change different keys do not overwrite each other.
 */

/** The application's data in `req.session`. */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the application's callbacks know its shape
export type SessionValues = Record<string, any>;

/** The adapter's own record of a session, in the attribute `cookie`. */
interface Settings {
  /** The cookie's `originalMaxAge`. */
  readonly maxAge: number | null;
  /** The idle timeout that the session was created with, in ms. */
  readonly idleMs: number;
  /** The encrypted id that a moved session has in the old store. */
  readonly oldId?: string | undefined;
  /** When the old record expires, if the old store cannot extend it. */
  readonly oldExpiresAtMs?: number | undefined;
  /** The longest idle timeout that `maxAge` may give the session, in ms. */
  readonly maxIdleMs?: number | undefined;
  /** Whether the login chose the policy. Sessions of older versions record neither this nor the next. */
  readonly hasOwnPolicy?: boolean | undefined;
  /** The deadline that the login set. */
  readonly notAfterMs?: number | undefined;
  /** Whether `login` reported the time or AAL of the authentication. Unset without that option. */
  readonly isReported?: boolean | undefined;
  /** The id of the first session in the series that this login has replaced. */
  readonly lineage?: string | undefined;
}

/** The option that names a session's user. Only a store without a middleware can lack it. */
export interface SubjectOption {
  readonly subject?: ((values: SessionValues) => unknown) | "passport" | false;
}

/** The state of `req.session` at one moment. */
export interface Draft {
  readonly id: string;
  /** The cookie's lifetime in ms. It is 0 if it has expired, and null if it ends with the browser. */
  readonly maxAge: number | null;
  /** The encoded data of the application. */
  readonly values: ReadonlyMap<string, string>;
}

/** The shipped policy for applications that come from express-session. */
export const POLICY = "express-session";

/** The default idle timeout of a session whose cookie ends with the browser, as in connect-redis. */
const DAY_MS = 86_400_000;

/** The longest idle timeout that the adapter asks for. */
export const IDLE_MAX_MS = 400 * DAY_MS;

/** The settings that decide an idle timeout, besides the cookie's lifetime. */
export interface IdleOptions {
  readonly defaultIdleTimeoutMs?: number | undefined;
  readonly oldStore?: object | undefined;
}

/**
 * Returns the idle timeout for a cookie lifetime, within the range that the authority accepts. The
 * old store's timeout shortens it if that store would have applied its timeout.
 */
export function idleTimeoutOf(maxAge: number | null, options: IdleOptions = {}): number {
  const { ms: oldMs = Infinity, overridesCookie = false } = timeoutOf(options.oldStore) ?? {};
  const ms =
    maxAge === null
      ? (options.defaultIdleTimeoutMs ?? Math.min(DAY_MS, oldMs))
      : Math.min(maxAge, overridesCookie ? oldMs : Infinity);
  return Math.min(Math.max(Math.ceil(ms), 1_000), IDLE_MAX_MS);
}

/** Returns the timeouts of a new session. */
export function lifetimeOf(
  { maxAge }: Draft,
  options: IdleOptions,
  maxIdleTimeoutMs = IDLE_MAX_MS,
): { readonly idleTimeoutMs: number; readonly maxIdleTimeoutMs: number } {
  const idleTimeoutMs = Math.min(idleTimeoutOf(maxAge, options), maxIdleTimeoutMs);
  return { idleTimeoutMs, maxIdleTimeoutMs };
}

/** Takes a snapshot of `req.session`, or of a record in express-session's store. */
export function toDraft(
  session: { readonly cookie?: unknown },
  id: string,
  values: ReadonlyMap<string, string>,
): Draft {
  const { originalMaxAge: ms } = Object(session.cookie) as { originalMaxAge?: unknown };
  // Round up to seconds, so that setting `expires` in every request does not count as a change.
  const maxAge = typeof ms === "number" ? Math.max(Math.ceil(ms / 1_000), 0) * 1_000 : null;
  return { id, maxAge, values };
}

/** True if saving `draft` after `other` would change nothing. */
export function isSameDraft({ id, maxAge, values }: Draft, other: Draft | undefined): boolean {
  if (other?.id !== id || other.maxAge !== maxAge || other.values.size !== values.size)
    return false;
  for (const [key, text] of values) if (other.values.get(key) !== text) return false;
  return true;
}

/** Returns the attributes of a new session. For a moved session, `oldId` replaces the plain id. */
export function toAttributes(
  { id, maxAge, values }: Draft,
  more: Partial<Omit<Settings, "maxAge">>,
): Map<string, string> {
  const settings = JSON.stringify({ maxAge, idleMs: idleTimeoutOf(maxAge), ...more });
  const attributes = new Map(values).set("cookie", settings);
  return more.oldId === undefined ? attributes.set("id", id) : attributes;
}

export function encodeValues(values: object): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const [key, value] of Object.entries(values) as [string, unknown][]) {
    const text = isReserved(key) ? undefined : encode(value);
    if (text !== undefined) attributes.set(key, text);
  }
  return attributes;
}

/** Decodes attributes into new objects, which the request may change. */
export function decodeValues(attributes: ReadonlyMap<string, string>): SessionValues {
  const entries: [string, unknown][] = [];
  for (const [key, text] of attributes) if (!isReserved(key)) entries.push([key, decode(text)]);
  return Object.fromEntries(entries);
}

/** Returns the encoded data of `req.session` for a session. */
export function textsOf(
  { attributes, subject }: Session,
  options: SubjectOption,
): Map<string, string> {
  const texts = new Map<string, string>();
  for (const [key, text] of attributes) {
    if (!isReserved(key) && key !== PERSISTENT_ATTRIBUTE) texts.set(key, text);
  }
  // `coatcheck import` and the other adapters store the user only as the subject.
  const usesPassport = (options.subject ?? "passport") === "passport";
  const isUnnamed = subject !== "" && usesPassport && decodeSettings(attributes) === undefined;
  if (isUnnamed && decode(texts.get("passport") ?? "null") === null)
    texts.set("passport", JSON.stringify({ user: subject }));
  return texts;
}

/** Returns the data of `req.session` for a session. */
export function valuesOf(session: Session, options: SubjectOption): SessionValues {
  return decodeValues(textsOf(session, options));
}

/** The settings of cached sessions, which each of their requests reads several times. */
const decoded = new WeakMap<Session["attributes"], Settings | undefined>();

/** Returns the adapter's record, or undefined for a session that it did not create. */
export function decodeSettings(attributes?: Session["attributes"]): Settings | undefined {
  if (attributes === undefined) return undefined;
  if (!decoded.has(attributes)) decoded.set(attributes, parseSettings(attributes.get("cookie")));
  return decoded.get(attributes);
}

function parseSettings(text = "null"): Settings | undefined {
  const stored = Object(decode(text)) as SessionValues;
  const { maxAge, idleMs, oldId, hasOwnPolicy, isReported, lineage } = stored;
  if (typeof idleMs !== "number") return undefined;
  function numberAt(key: string): number | undefined {
    return typeof stored[key] === "number" ? stored[key] : undefined;
  }
  return {
    maxAge: typeof maxAge === "number" ? maxAge : null,
    idleMs,
    oldId: typeof oldId === "string" ? oldId : undefined,
    oldExpiresAtMs: numberAt("oldExpiresAtMs"),
    maxIdleMs: numberAt("maxIdleMs"),
    hasOwnPolicy: typeof hasOwnPolicy === "boolean" ? hasOwnPolicy : undefined,
    notAfterMs: numberAt("notAfterMs"),
    isReported: typeof isReported === "boolean" ? isReported : undefined,
    lineage: typeof lineage === "string" ? lineage : undefined,
  };
}

/** Returns the user that Passport has stored: the value itself, or its `id`, `_id` or `sub`. */
function passportUser({ passport }: SessionValues): unknown {
  const { user } = Object(passport) as { user?: unknown };
  if (typeof user !== "object" || user === null) return user;
  const { id, _id, sub } = user as Record<string, unknown>;
  return id ?? _id ?? sub ?? user;
}

/** Passport's user counts even with `subject: false`, because no revocation could otherwise reach it. */
function userIn(values: SessionValues, { subject }: SubjectOption): unknown {
  return typeof subject === "function" ? subject(values) : passportUser(values);
}

/** Returns the subject that encoded values belong to. It is empty if there is no user. */
export function subjectOf(values: ReadonlyMap<string, string>, options: SubjectOption): string {
  const subject = subjectIfKnown(values, options);
  if (subject !== undefined) return subject;
  const user = userIn(decodeValues(values), options);
  throw new TypeError(
    `Cannot determine the session's user: expected a string or an integer, but found ${describeValue(user)}. ` +
      "Pass a `subject` function that returns the user's id",
  );
}

/** Like `subjectOf`, but returns undefined instead of throwing, so that a user can still log out. */
export function subjectIfKnown(
  values: ReadonlyMap<string, string>,
  options: SubjectOption,
): string | undefined {
  try {
    const user = userIn(lazyValues(values), options);
    if (user === undefined || user === null || user === false) return "";
    const isId = typeof user === "string" || typeof user === "bigint" || Number.isSafeInteger(user);
    return isId ? (user as string | number | bigint).toString() : undefined;
  } catch {
    return undefined;
  }
}
