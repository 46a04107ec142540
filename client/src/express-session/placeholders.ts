import { stringifySetCookie } from "cookie";
import type { Request } from "express";

import { pooledRandomBytes } from "../base/random.ts";
import { unsignedId } from "../web/imported-cookie.ts";
import { readCookie } from "../web/session-cookies.ts";
import { type Secret, sign } from "../web/signatures.ts";
import type { VisitState } from "../web/visit-state.ts";
import { dateAfter, msUntil } from "./cookie-lifetime.ts";
import { callStore, readRecord } from "./old-records.ts";
import { settingsOf, timeoutOf } from "./old-settings.ts";
import { oldCookieName, type OldStore, type SessionOptions } from "./options.ts";
import {
  encodeValues,
  type SessionValues,
  subjectIfKnown,
  type SubjectOption,
} from "./session-data.ts";

/*
 * Recognizes a login at an instance that still runs express-session, after a refused move.
 *
 * An old record has no creation time, so that login looks like any other of the user's old sessions,
 * and would be refused again and again. A refusal therefore gives the browser an empty old session, the
 * placeholder, whose id has the digest of the refusal's marks. Those marks do not apply in two cases:
 *
 * - The login has kept the id, so the placeholder itself has a user.
 * - The login has regenerated the session, so the placeholder is gone. A second cookie still has its id.
 *   The adapter never destroys an empty placeholder, so only an old instance can have done that.
 */

/** The time in seconds, the digest, and a random part. Sequelize's store allows 36 characters. */
const PLACEHOLDER_ID = /^cc-(?<seconds>[\da-z]{6,7})-(?<digest>[\w-]{8})-[\w-]{16}$/;

/** The longest time in which a placeholder's absence counts as a login, and not as its expiry. */
const LOGIN_WAIT_MS = 600_000;

const AS_EXPRESS_SESSION = { encode: encodeURIComponent };

/** An old store, with the secrets and options of its cookie. */
export interface OldSetup {
  readonly store: OldStore;
  readonly secrets: readonly Secret[];
  readonly options: SessionOptions;
}

/** Returns the digest of the marks in a placeholder's id, or undefined for any other id. */
export function marksInId(id: string): string | undefined {
  return PLACEHOLDER_ID.exec(id)?.groups?.["digest"];
}

/** True for a placeholder without a user. It neither moves nor ends, because it awaits a login. */
export function isEmptyPlaceholder(
  id: string,
  record: SessionValues,
  options: SubjectOption,
): boolean {
  // A `subject` function may throw for a session without data.
  return PLACEHOLDER_ID.test(id) && (subjectIfKnown(encodeValues(record), options) ?? "") === "";
}

/** Returns the digest of the marks that the login of the old session `id` has followed, or "". */
export async function marksBeforeLogin(
  { request, context }: VisitState<Request>,
  id: string,
  setup: OldSetup,
): Promise<string> {
  const { store, secrets, options } = setup;
  const own = marksInId(id);
  if (own !== undefined) return own;
  const value = readCookie(request.header("cookie"), secondCookieName(options));
  const placeholderId = unsignedId(value ?? "", secrets) ?? "";
  const { seconds, digest = "" } = PLACEHOLDER_ID.exec(placeholderId)?.groups ?? {};
  if (seconds === undefined) return "";
  const ageMs = -msUntil(new Date(Number.parseInt(seconds, 36) * 1_000), context.clock);
  const isGone = ageMs < waitMs(setup) && (await readRecord(store, placeholderId)) === undefined;
  return isGone ? digest : "";
}

/** Stores a placeholder for a refused record, and sets its two cookies. */
export async function issuePlaceholder(
  { request, context, cookies }: VisitState<Request>,
  { record, marksDigest }: { readonly record: SessionValues; readonly marksDigest: string },
  { store, secrets, options }: OldSetup,
): Promise<void> {
  const name = oldCookieName(options);
  const presented = readCookie(request.header("cookie"), name) ?? "";
  // The old instances may not know a newer secret.
  const secret = secrets.find((each) => unsignedId(presented, [each]) !== undefined);
  // With `exactName`, old instances cannot run beside this one.
  if (secret === undefined || store.set === undefined || options.exactName === true) return;
  const seconds = Math.floor(dateAfter(0, context.clock).getTime() / 1_000).toString(36);
  const id = `cc-${seconds}-${marksDigest}-${pooledRandomBytes(12).toString("base64url")}`;
  const maxAge = options.cookie?.maxAge ?? null;
  const expires = maxAge === null ? null : dateAfter(maxAge, context.clock);
  const stored = Object(record["cookie"]) as Readonly<Record<string, unknown>>;
  const cookie = { ...stored, originalMaxAge: maxAge, maxAge, expires };
  await callStore((done) => store.set?.(id, { cookie } as never, done));

  const signature = Buffer.from(sign(id, secret), "base64url").toString("base64");
  const { path = "/", domain, secure, sameSite, partitioned } = stored;
  const scope = { path, domain, secure, sameSite, partitioned } as object;
  const shared = { ...scope, httpOnly: true, value: `s:${id}.${signature.replace("=", "")}` };
  cookies?.others.push(
    stringifySetCookie({ ...shared, name }, AS_EXPRESS_SESSION),
    stringifySetCookie(
      {
        ...shared,
        name: secondCookieName(options),
        maxAge: LOGIN_WAIT_MS / 1_000,
      },
      AS_EXPRESS_SESSION,
    ),
  );
}

function secondCookieName(options: SessionOptions): string {
  return `${oldCookieName(options)}.refused`;
}

/** Returns the time for which a placeholder cannot have expired. */
function waitMs({ store, options }: OldSetup): number {
  if (typeof settingsOf(store)["ttl"] === "function") return 0;
  return Math.min(
    options.cookie?.maxAge ?? Infinity,
    timeoutOf(store)?.ms ?? Infinity,
    LOGIN_WAIT_MS,
  );
}
