import type { Fields } from "./fields.ts";
import type { FORMAT_NAMES } from "./names.ts";
import type { KeyFilter } from "./record-reader.ts";
import { type Login, type LoginRules, springLogin } from "./spring-login.ts";
import { UnreadableError } from "./unreadable.ts";

/** When a source session expires without further activity, and its idle timeout. */
interface Expiry {
  readonly atMs: number | undefined;
  readonly slidingMs?: number;
}

/** Describes how one kind of session store saves its sessions. */
export interface Format extends KeyFilter {
  /** True if each field of a hash is JSON or a serialized Java object. */
  readonly isSerialized?: boolean;
  login(fields: Fields, rules: LoginRules): Login;
  /** True if the session's cookie had no expiry, for formats that store this. */
  endsWithBrowser?(fields: Fields): boolean;
  /** Reads the expiry, for formats in which the key's TTL alone does not determine it. */
  expiry?(fields: Fields, ttlEndsAtMs: number | undefined): Expiry;
}

/** The formats, by the name that `--format` takes. */
export const FORMATS = {
  json: { type: "string", prefix: "session:", login: userIdLogin },
  hash: { type: "hash", prefix: "session:", login: hashLogin },
  "connect-redis": {
    type: "string",
    prefix: "sess:",
    login: (fields, { map }) => ({
      subject: fields.name(map?.subject ?? "passport.user"),
      actor: "",
    }),
    // express-session stores null or false in both fields for such a cookie.
    endsWithBrowser: (fields) =>
      typeof fields.get("cookie") === "object" &&
      ["cookie.originalMaxAge", "cookie.expires"].every(
        (path) => (fields.get(path) ?? false) === false,
      ),
    // A touch renews the TTL and leaves the stored cookie as it was.
    expiry: (fields, ttlEndsAtMs) => ({
      atMs: ttlEndsAtMs ?? fields.instant("cookie.expires")?.atMs,
    }),
  },
  spring: {
    type: "hash",
    prefix: "spring:session:sessions:",
    isSerialized: true,
    login: springLogin,
    expiry: springExpiry,
  },
} as const satisfies Record<(typeof FORMAT_NAMES)[number], Format>;

function userIdLogin(fields: Fields, { map }: LoginRules): Login {
  const paths = map?.subject === undefined ? ["user_id", "userId"] : [map.subject];
  const present = paths.filter((path) => fields.get(path) !== undefined);
  const [subject = "", other = subject] = present.map((path) => fields.name(path));
  if (subject === other) return { subject, actor: "" };
  throw new UnreadableError("user_id and userId differ; choose one with --map subject=<path>");
}

/** The strings that Redis clients write into a hash for a missing value. */
const NULL_PLACEHOLDER = /^(?:null|undefined|None|nil|<nil>|false|False|NaN|\[object Object\])$/;

function hashLogin(fields: Fields, rules: LoginRules): Login {
  const login = userIdLogin(fields, rules);
  if (!NULL_PLACEHOLDER.test(login.subject)) return login;
  throw new UnreadableError("the subject is a placeholder such as null, undefined or None");
}

/** Set by `expireNow()`, which the limit on concurrent sessions also calls. */
const SPRING_EXPIRED =
  "sessionAttr:org.springframework.session.security.SpringSessionBackedSessionInformation.EXPIRED";

/**
 * Reads the expiry of a Spring session. Spring's indexed repository keeps the key for five more
 * minutes, even after a logout, which sets the interval to 0. A negative interval means no idle
 * timeout.
 */
function springExpiry(fields: Fields, ttlEndsAtMs: number | undefined): Expiry {
  // A request that races with a logout writes back part of the hash, which Spring then rejects.
  springNumber(fields, "creationTime");
  const lastAccessedAtMs = springNumber(fields, "lastAccessedTime");
  const slidingMs = springNumber(fields, "maxInactiveInterval") * 1000;
  const expiredFlag = fields.get(SPRING_EXPIRED) ?? false;
  if (slidingMs === 0 || (expiredFlag !== false && expiredFlag !== "false")) return { atMs: 0 };
  if (slidingMs < 0) return { atMs: ttlEndsAtMs };
  return { atMs: Math.min(lastAccessedAtMs + slidingMs, ttlEndsAtMs ?? Infinity), slidingMs };
}

function springNumber(fields: Fields, field: string): number {
  const text = fields.name(field);
  if (/^-?\d{1,13}$/.test(text)) return Number(text);
  throw new UnreadableError(`${field} is missing or is not a whole number`);
}
