/*
 * Lists the rules that a session is created under. The configuration reads them, the
 * RPC layer picks a policy for each call, and both stores keep it in the record.
 */

/** The answers to a creation at the subject's session limit. */
export const LIMIT_ACTIONS = [
  "deny",
  "evict-oldest",
  "evict-least-recently-used",
  "evict-all",
] as const;

/** One of `LIMIT_ACTIONS`. */
export type LimitAction = (typeof LIMIT_ACTIONS)[number];

/** The degrees of strictness in comparing a field of the device at validation. */
export const BINDING_MODES = ["off", "warn", "enforce"] as const;

/** One of `BINDING_MODES`. */
export type BindingMode = (typeof BINDING_MODES)[number];

/** The rules a session is created under. Fixed into the record at creation. */
export interface SessionPolicy {
  /** Longest time between uses, in ms. 0: none; the absolute timeout still holds. */
  readonly idleTimeoutMs: number;
  /** Longest life however active, in ms. Always required. */
  readonly absoluteTimeoutMs: number;
  /** A use is written at most this often, in ms; never less often than idle/4. */
  readonly touchIntervalMs: number;
  /** Life of the previous token after a PERIODIC rotation, in ms. At most 600,000. */
  readonly rotationGraceMs: number;
  /** Live sessions of one subject, 1 to 500. 0: no limit. */
  readonly maxSessionsPerSubject: number;
  readonly limitAction: LimitAction;
  /**
   * Live sessions of one subject on one device, to 10. 0: no limit. Only where the subject has a
   * limit, which bounds how many are searched for the device.
   */
  readonly maxSessionsPerDevice: number;
  readonly deviceLimitAction: LimitAction;
  /** Time in which an idle-expired session can be recovered, in ms. 0: recovery is not allowed. */
  readonly recoveryWindowMs: number;
  /** Time for which the record of an ended session explains itself, in ms. */
  readonly retentionMs: number;
  /** Earlier versions of the attributes that are kept, to 10. Read anew at each update. */
  readonly historyVersions: number;
  readonly binding: {
    readonly ipAddress: BindingMode;
    readonly userAgent: BindingMode;
    readonly deviceId: BindingMode;
    /** The leading bits of an IPv4 address that are compared, to 32. @default 0: all */
    readonly ipPrefixV4?: number | undefined;
    /** The leading bits of an IPv6 address that are compared, to 128. @default 0: all */
    readonly ipPrefixV6?: number | undefined;
  };
  /** The least assurance level that a session is created with, 0 to 3. */
  readonly minAal: number;
  /** The greatest age of the authentication that a session is created on, in ms. 0: any, or none. */
  readonly maxAuthAgeMs: number;
  /**
   * The policy of the session that follows an anonymous one at login, where the login names none.
   * Empty: this one.
   */
  readonly loginPolicy: string;
}

/** The rules of one tenant beyond those of all. A tenant without rules is not limited. */
export interface TenantRules {
  /** The policies it may create under; undefined: every one. */
  readonly policies: ReadonlySet<string> | undefined;
  /** Live sessions, approximately; undefined: no cap. */
  readonly maxLiveSessions: number | undefined;
}

const MINUTE_MS = 60_000;

/** The name of the policy that is used where a request names none. */
export const DEFAULT_POLICY_NAME = "default";

/** The policy where none is configured. Recovery is off until a policy turns it on. */
export const DEFAULT_POLICY: SessionPolicy = {
  idleTimeoutMs: 30 * MINUTE_MS,
  absoluteTimeoutMs: 12 * 60 * MINUTE_MS,
  touchIntervalMs: MINUTE_MS,
  rotationGraceMs: 30_000,
  maxSessionsPerSubject: 3,
  limitAction: "evict-oldest",
  maxSessionsPerDevice: 0,
  deviceLimitAction: "evict-oldest",
  recoveryWindowMs: 0,
  retentionMs: 10 * MINUTE_MS,
  historyVersions: 0,
  binding: { ipAddress: "off", userAgent: "off", deviceId: "off" },
  minAal: 0,
  maxAuthAgeMs: 0,
  loginPolicy: "",
};
