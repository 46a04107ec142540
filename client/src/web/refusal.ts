import type { SessionEnd } from "../base/session.js";
import type { Validation } from "../validating/validation.js";

/** The reason for which a request is refused: the outcome of a validation, or one of the gate's own. */
export type RefusalCode =
  | Extract<Validation, { kind: "invalid" }>["outcome"]
  | "anonymous"
  | "wrong-client"
  | "cross-origin"
  | "csrf-token"
  | "unavailable";

const LOG_IN = "Please log in.";

const ANSWERS: Readonly<Record<RefusalCode, readonly [401 | 403 | 503, string]>> = {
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
  unavailable: [503, "Your session cannot be checked right now. Please try again."],
};

interface RefusalDetails {
  readonly ended?: SessionEnd | undefined;
  readonly retryAfterMs?: number | undefined;
  readonly cause?: unknown;
}

/**
 * The answer to a request that may not go on. It is an `Error` because that is how a handler is
 * left early: Express, Fastify and Hono all answer with its status. `message` is for the user.
 */
export class SessionRefusal extends Error {
  override readonly name = "SessionRefusal";
  readonly code: RefusalCode;
  /** 401: log in. 403: the session is good, but not for this. 503: nobody could say. */
  readonly status: 401 | 403 | 503;
  /** The headers that belong to the status, in lower case. Cookies are set by the adapter. */
  readonly headers: Readonly<Record<string, string>>;
  /** The end of the session, where that is the reason. */
  readonly ended: SessionEnd | undefined;

  constructor(code: RefusalCode, { ended, retryAfterMs = 0, cause }: RefusalDetails = {}) {
    const [status, sentence] = ANSWERS[code];
    const userMessage = ended?.reasonUser ?? "";
    super(userMessage === "" ? sentence : userMessage, cause === undefined ? undefined : { cause });
    this.code = code;
    this.status = status;
    this.ended = ended;
    this.headers = {
      "cache-control": "no-store",
      ...(status === 401 && { "www-authenticate": "Bearer" }),
      ...(status === 503 && {
        "retry-after": String(Math.max(1, Math.ceil(retryAfterMs / 1_000))),
      }),
    };
  }

  /** Returns the body of the answer. */
  toJSON(): { code: RefusalCode; message: string } {
    return { code: this.code, message: this.message };
  }

  /** Returns the answer in the Fetch API. Hono looks for this name. */
  getResponse(): Response {
    return Response.json(this.toJSON(), { status: this.status, headers: this.headers });
  }
}
