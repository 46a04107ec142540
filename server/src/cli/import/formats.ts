import { type Fields, instantAt, nameAt, UnreadableError } from "./fields.js";
import type { ForeignKeys } from "./foreign-redis.js";

/** The end of a foreign session if nobody uses it, and the time that each use gives it. */
interface Expiry {
  readonly atMs: number | undefined;
  readonly slidingMs?: number;
}

/** The way in which one kind of store keeps its sessions. */
export interface Format extends ForeignKeys {
  /** True if each field of a hash is JSON or a serialized Java object. */
  readonly isSerialized?: boolean;
  /** Reads the subject where no path is given; empty: nobody is logged in. */
  subject(fields: Fields): string;
  /** Reads the expiry, where the key's TTL is not all of it. */
  expiry?(fields: Fields, ttlEndsAtMs: number | undefined): Expiry;
}

/** The formats, by the name that `--format` takes. */
export const FORMATS = {
  json: { type: "string", prefix: "session:", subject: userId },
  hash: { type: "hash", prefix: "session:", subject: userId },
  "connect-redis": {
    type: "string",
    prefix: "sess:",
    subject: (fields) => nameAt(fields, "passport.user"),
    // A touch renews the TTL and leaves the stored cookie as it was.
    expiry: (fields, ttlEndsAtMs) => ({ atMs: ttlEndsAtMs ?? instantAt(fields, "cookie.expires") }),
  },
  spring: {
    type: "hash",
    prefix: "spring:session:sessions:",
    isSerialized: true,
    subject: springPrincipal,
    expiry: springExpiry,
  },
} as const satisfies Record<string, Format>;

function userId(fields: Fields): string {
  return nameAt(fields, fields("user_id") === undefined ? "userId" : "user_id");
}

const PRINCIPAL_NAME =
  "sessionAttr:org.springframework.session.FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME";
const AUTHENTICATION = "sessionAttr:SPRING_SECURITY_CONTEXT.authentication";

function springPrincipal(fields: Fields): string {
  if (fields(AUTHENTICATION) === undefined) return nameAt(fields, PRINCIPAL_NAME);
  // A login that waits for its second factor has a principal already.
  if (fields(`${AUTHENTICATION}.authenticated`) !== true) return "";
  if (fields(PRINCIPAL_NAME) !== undefined) return nameAt(fields, PRINCIPAL_NAME);
  const username = `${AUTHENTICATION}.principal.username`;
  return nameAt(fields, fields(username) === undefined ? `${AUTHENTICATION}.principal` : username);
}

/**
 * Reads when a session of Spring ends. Its indexed repository keeps the key for five minutes more,
 * also after a logout, which sets the interval to 0. A negative interval never ends.
 */
function springExpiry(fields: Fields, ttlEndsAtMs: number | undefined): Expiry {
  const usedAtMs = instantAt(fields, "lastAccessedTime");
  const slidingMs = Number(fields("maxInactiveInterval")) * 1000;
  if (usedAtMs === undefined || !Number.isSafeInteger(slidingMs)) {
    throw new UnreadableError("lastAccessedTime or maxInactiveInterval is missing");
  }
  if (slidingMs < 0) return { atMs: ttlEndsAtMs };
  if (slidingMs === 0) return { atMs: 0 };
  return { atMs: Math.min(usedAtMs + slidingMs, ttlEndsAtMs ?? Infinity), slidingMs };
}
