import type { Awaitable } from "../base/awaitable.ts";
import { wrongValue } from "../base/invalid-argument.ts";
import type { Revision } from "../base/revision.ts";
import {
  flag,
  authMethods,
  isPlainObject,
  name,
  notUndefined,
  type OptionValidator,
  untrustedString,
  signal,
  stringList,
  integer,
  numberInRange,
} from "../options/option-validators.ts";
import { nested, type Schema } from "../options/read-options.ts";
import type { Validation } from "./validation.ts";

/** The upper limit of `maxStaleOnErrorMs` (S-22). */
const STALE_MAX_MS = 30_000;
const AUDIENCE_MAX = 1_024;

const BINDING: Schema<PresentedBinding> = {
  ipAddress: untrustedString,
  userAgent: untrustedString,
  deviceId: untrustedString,
};

const presentedBinding = nested(BINDING);
const bindingOrFalse: OptionValidator<PresentedBinding | false> = Object.assign(
  (input: unknown, option: string, siblings?: object) => {
    if (isPlainObject(input)) return presentedBinding(input, option, siblings);
    if (input === false) return input;
    throw wrongValue(option, "a plain object of device data, or false to skip the check", input);
  },
  { members: BINDING },
);

/** The key of a web adapter's `maxStaleOnErrorMs`. A fake of the client ignores it. */
export const OUTAGE_MAX_MS = Symbol("an adapter's maxStaleOnErrorMs");

/** The key of a token's proof, with which it is validated like a delegation token (P-154). */
export const TOKEN_PROOF = Symbol("a token's proof");

/**
 * The options of a web adapter's validation. Its stale results have their own limit, outlast a
 * failover and obey `--stop-caching`. With this limit, `peek` returns a stale result for a miss.
 */
export interface AdapterValidateOptions extends ValidateOptions {
  readonly [OUTAGE_MAX_MS]?: number;
  readonly [TOKEN_PROOF]?: string | undefined;
}

/** `isChecked` skips the validation of options that the SDK itself has built. */
type ValidateBody = (
  client: object,
  ...given: [token: string, options: ValidateOptions, isChecked: boolean]
) => Awaitable<Validation>;

/**
 * Maps the client's `validate` method to its body, which returns a cache hit without a promise. The
 * `validate` of a wrapper, spy or fake is another function, so it is not found here.
 */
export const VALIDATE_BODIES = new WeakMap<object, ValidateBody>();

/** The options with which the SDK checks a user's or a guest's token for its own purposes. */
export const RECHECK: ValidateOptions = { touch: false, allowAnonymous: true, binding: false };

export const REQUIREMENTS: Schema<Requirements> = {
  minAal: notUndefined(integer(0, 3)),
  maxAuthAgeMs: notUndefined(numberInRange(0, Number.MAX_SAFE_INTEGER, "ms")),
  requiredAmr: notUndefined(authMethods),
};

const REVISION: Schema<Revision> = {
  partition: integer(0, 15),
  generation: integer(0, Number.MAX_SAFE_INTEGER),
  sequence: integer(0, Number.MAX_SAFE_INTEGER),
};

export const VALIDATE: Schema<ValidateOptions> = {
  tenantId: notUndefined(name),
  audienceClientIds: notUndefined(stringList(1, AUDIENCE_MAX)),
  binding: bindingOrFalse,
  requirements: nested(REQUIREMENTS),
  allowAnonymous: flag,
  touch: flag,
  acceptDelegation: flag,
  signedSession: untrustedString,
  minRevision: nested(REVISION),
  versionHint: integer(0, Number.MAX_SAFE_INTEGER),
  maxStaleOnErrorMs: numberInRange(0, STALE_MAX_MS, "ms"),
  signal,
};

/**
 * The device data of the request that presented the token. It is compared with the session's device
 * according to the session's policy.
 *
 * The SDK never throws for an invalid value here, because these values come from untrusted
 * requests. A value that is not a string, such as `null` or the array from a repeated parameter,
 * counts as absent, and an absent value never matches the session's device.
 */
export interface PresentedBinding {
  /** The request's IP address. A value longer than 64 bytes counts as absent. */
  readonly ipAddress?: string | null;
  /** The request's `User-Agent` header. Only the first 512 bytes are compared. */
  readonly userAgent?: string | null;
  /** The request's device id. */
  readonly deviceId?: string | null;
}

/**
 * Requirements on how the user authenticated. A session must meet all of them, and fails a
 * requirement if it lacks the data to check it.
 */
export interface Requirements {
  /**
   * The minimum authenticator assurance level, from 0 to 3. A session below it is
   * `insufficient-aal`.
   */
  readonly minAal?: number;
  /**
   * The maximum time since the user authenticated, in milliseconds. An older session is
   * `authentication-too-old`.
   */
  readonly maxAuthAgeMs?: number;
  /**
   * Up to 16 authentication methods (RFC 8176) that must all have been used. A session that lacks
   * one is `insufficient-aal`.
   */
  readonly requiredAmr?: readonly string[];
}

/**
 * Additional checks on the session, which the SDK evaluates on every validation, including cache
 * hits. Omit the key of a requirement that you do not need. Setting a requirement or `audienceClientIds`
 * to `undefined` is an error, because a missing value would otherwise turn the check off unnoticed.
 */
export interface Conditions {
  /**
   * The client ids to accept, 1 to 1,024 of them. A session that was created with any other client
   * id is `not-found`.
   */
  readonly audienceClientIds?: readonly string[];
  /**
   * The request's device data. Without it, a session whose policy enforces a binding is
   * `binding-mismatch`. Pass `false` to skip the check if no device presents the token, as in a job
   * or when you check an open connection again.
   */
  readonly binding?: PresentedBinding | false;
  /** Requirements on the strength and age of the user's authentication. */
  readonly requirements?: Requirements;
}

/** The options of `validate` and `peek`. */
export interface ValidateOptions extends Conditions {
  /**
   * The tenant that the session must belong to; a session of another tenant is `not-found`. It must
   * be one of the client's tenants, and is required if the client serves several.
   */
  readonly tenantId?: string;
  /**
   * Also accepts an anonymous session, which by default is `invalid` with the outcome `anonymous`.
   * Every anonymous session has the subject `""`, so key a guest's data by `sessionId`.
   */
  readonly allowAnonymous?: boolean;
  /**
   * Whether the validation counts as activity and so extends the session's idle deadline. Defaults
   * to `true`.
   */
  readonly touch?: boolean;
  /**
   * Also accepts a delegation token that names this service. For such a token, `binding` is ignored
   * and the validation is never activity. By default, a delegation token is `malformed`, as it
   * should be wherever users can reach the service. The client then warns once, unless this option
   * is `false`.
   */
  readonly acceptDelegation?: boolean;
  /**
   * The value of the request's `coatcheck-signed-session` header, which may be untrusted. It lets the
   * client cache a delegation token's session without calling the authority. A value that is not
   * usable is ignored, and so is this option for a user's own token and in `peek`.
   */
  readonly signedSession?: string | readonly string[] | null | undefined;
  /**
   * A revision that another call returned for this session. The result then includes all changes up
   * to that revision, so a service can see an update that another service has just made.
   */
  readonly minRevision?: Revision;
  /**
   * The session `version` that the user claims to have written. If the result has a lower version,
   * the client asks the authority once more, and returns that result whatever its version. Unlike
   * `minRevision`, the hint may come from an untrusted request: if the second call fails, the first
   * result stands, and hints that prove false are rate-limited for each session. `peek` ignores it.
   */
  readonly versionHint?: number;
  /**
   * If the authority is unreachable or overloaded, accepts a cached session that was last confirmed
   * up to this many milliseconds ago, at most 30,000. The result then has the kind `stale`, and the
   * session may have been revoked in the meantime. Stale results are counted and reported to the
   * authority. Defaults to 0, which disables them.
   */
  readonly maxStaleOnErrorMs?: number;
  /**
   * Aborts this caller's wait, with the result `unavailable`. Other callers that are waiting for
   * the same token are not affected.
   */
  readonly signal?: AbortSignal;
}

/** The key under which an adapter passes its request's token to `update` (P-176). */
export const PRESENTED_TOKEN = Symbol("a request's token");
