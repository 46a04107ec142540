import type { SessionEnd } from "../base/session.ts";
import type { Validation } from "../validation/validation.ts";

/**
 * The reason why an adapter refused a request. It is either the outcome of a failed validation or
 * one of these:
 *
 * - `wrong-client`: the session's client id is not in the rule's `audienceClientIds`, or a request
 *   with a delegation token tried to change or delegate its session.
 * - `cross-origin`: a browser sent the request from an untrusted origin.
 * - `csrf-token`: the CSRF token is missing or wrong.
 * - `conflict`: `update` did not write a key, because `updateSubject` has changed it since the request
 *   read the session.
 * - `unavailable`: the session could not be checked or changed.
 */
export type RefusalCode =
  | Extract<Validation, { kind: "invalid" }>["outcome"]
  | "wrong-client"
  | "cross-origin"
  | "csrf-token"
  | "conflict"
  | "unavailable";

const LOG_IN = "Please log in.";

const RESPONSES: Readonly<Record<RefusalCode, readonly [SessionRefusal["status"], string]>> = {
  "no-token": [401, LOG_IN],
  anonymous: [401, LOG_IN],
  malformed: [401, LOG_IN],
  "not-found": [401, LOG_IN],
  "binding-mismatch": [401, "Please log in on this device."],
  "expired-idle": [401, "Your session has expired. Please log in again."],
  "expired-absolute": [401, "Your session has expired. Please log in again."],
  revoked: [401, "Your session was ended. Please log in again."],
  rotated: [401, "Your session was renewed. Please try again, or log in."],
  "insufficient-aal": [403, "Please confirm who you are with another factor."],
  "authentication-too-old": [403, "Please confirm who you are."],
  "wrong-client": [403, "Your session is for another application."],
  "cross-origin": [403, "The request came from another site."],
  "csrf-token": [403, "The page is out of date. Please load it again."],
  conflict: [409, "Your session has changed in the meantime. Please try again."],
  unavailable: [503, "Your session cannot be checked right now. Please try again."],
};

/** The error codes of RFC 6750, section 3.1. */
const BEARER_ERRORS = { 401: "invalid_token", 403: "insufficient_scope" } as const;

export interface RefusalDetails {
  readonly ended?: SessionEnd | undefined;
  readonly retryAfterMs?: number | undefined;
  readonly cause?: unknown;
  /** Whether the refused request presented a bearer token. */
  readonly isBearer?: boolean;
}

/**
 * The error that stops a request because of its session. Express, Fastify and Hono respond with its
 * `status` when a handler throws it. Its `message` is meant for the end user.
 */
export class SessionRefusal extends Error {
  /** Always `"SessionRefusal"`. */
  override readonly name = "SessionRefusal";
  /** The reason why the request was refused. */
  readonly code: RefusalCode;
  /**
   * The HTTP status: 401 if the user must log in, 403 if the session or origin is not sufficient
   * for this request, 409 if an update would undo `updateSubject`, and 503 if the session could not
   * be checked.
   */
  readonly status: 401 | 403 | 409 | 503;
  /**
   * The response headers for this status, such as `retry-after`, with lower-case names. The adapter
   * adds the cookies separately.
   */
  readonly headers: Readonly<Record<string, string>>;
  /** When and why the session ended, if that is the reason for the refusal. */
  readonly ended: SessionEnd | undefined;
  /** The same as `status`, under the name that NestJS's default exception filter reads. */
  statusCode: 401 | 403 | 409 | 503;
  /**
   * Whether `message` may be sent to the client: true below status 500, as in the `http-errors`
   * package. Koa sends the message only with it, and NestJS 12 ignores `statusCode` without it.
   */
  expose: boolean;

  constructor(code: RefusalCode, details: RefusalDetails = {}) {
    const { ended, retryAfterMs = 0, cause, isBearer = false } = details;
    const [status, sentence] = RESPONSES[code];
    const userMessage = ended?.reasonUser ?? "";
    super(userMessage === "" ? sentence : userMessage, cause === undefined ? undefined : { cause });
    this.code = code;
    this.status = status;
    // Error handlers assign these two, so they must not be getters.
    this.statusCode = status;
    this.expose = status < 500;
    this.ended = ended;
    this.headers = {
      "cache-control": "no-store",
      ...(status === 401 && { "www-authenticate": "Bearer" }),
      ...(isBearer &&
        (status === 401 || status === 403) && {
          "www-authenticate": `Bearer error="${BEARER_ERRORS[status]}"`,
        }),
      ...(status === 503 && {
        "retry-after": String(Math.max(1, Math.ceil(retryAfterMs / 1_000))),
      }),
    };
  }

  /** Returns the JSON body of the response. */
  toJSON(): {
    /** The reason why the request was refused. */
    code: RefusalCode;
    message: string;
  } {
    return { code: this.code, message: this.message };
  }

  /** Returns the refusal as a Fetch API `Response`. Hono's error handler calls this method. */
  getResponse(): Response {
    return Response.json(this.toJSON(), { status: this.status, headers: this.headers });
  }
}
