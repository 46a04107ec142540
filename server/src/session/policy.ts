/**
 * The range and default of the staleness bound L, in ms. L is the longest time for which a cache
 * may accept a revoked session. Below the minimum, sending a Sync every L/3 would cost more than
 * cache hits save.
 */
export const MAX_STALENESS_MS = { min: 500, default: 3000, max: 60_000 } as const;

/*
 * Defines session policies. They are read from the configuration, the RPC layer picks one for each
 * new session, and the store saves its values in the session record.
 */

/** The possible actions when a new session would exceed a session limit. */
export const LIMIT_ACTIONS = [
  "deny",
  "evict-oldest",
  "evict-least-recently-used",
  "evict-all",
] as const;

export type LimitAction = (typeof LIMIT_ACTIONS)[number];

/**
 * The ways to handle a device field that differs at validation: ignore it, warn, or reject the
 * token.
 */
export const BINDING_MODES = ["off", "warn", "enforce"] as const;

export type BindingMode = (typeof BINDING_MODES)[number];

/** The rules for new sessions. A session keeps the values that applied when it was created. */
export interface SessionPolicy {
  /**
   * The time without activity after which a session expires, in ms. 0 disables it, but the absolute
   * timeout still applies.
   */
  readonly idleTimeoutMs: number;
  /** The maximum lifetime of a session regardless of activity, in ms. It cannot be disabled. */
  readonly absoluteTimeoutMs: number;
  /**
   * The minimum time between two writes of a session's last activity, in ms. A quarter of the idle
   * timeout is used if that is shorter.
   */
  readonly touchIntervalMs: number;
  /**
   * How long the previous token stays valid after a periodic rotation, in ms. The maximum is
   * 600,000.
   */
  readonly rotationGraceMs: number;
  /**
   * The maximum number of live sessions per subject, from 1 to 500, or 0 for no limit. Sessions of
   * a policy with a higher limit, or with none, do not count.
   */
  readonly maxSessionsPerSubject: number;
  readonly limitAction: LimitAction;
  /**
   * The maximum number of a subject's live sessions on one device, up to 10, or 0 for no limit. It
   * requires `maxSessionsPerSubject`, which bounds the search for the device's sessions.
   */
  readonly maxSessionsPerDevice: number;
  readonly deviceLimitAction: LimitAction;
  /** How long a session can be recovered after its idle timeout, in ms. 0 disables recovery. */
  readonly recoveryWindowMs: number;
  /**
   * How long the record of an ended session is retained, so that validations can report why it
   * ended, in ms.
   */
  readonly retentionMs: number;
  /**
   * The number of earlier attribute versions to retain, up to 10. Each update uses the policy's
   * current value.
   */
  readonly historyVersions: number;
  /**
   * The maximum number of attributes, up to 256. Private attributes are counted separately. Each
   * update uses the policy's current value of this and the next three settings.
   */
  readonly maxAttributes: number;
  /** The maximum total size of the attributes' keys and values in UTF-8 bytes, up to 65,536. */
  readonly maxAttributeBytes: number;
  /** The same limit for private attributes. 0 disables them. */
  readonly maxPrivateAttributeBytes: number;
  /** True if the built-in list of denied attribute names does not apply. A configured list does. */
  readonly allowSecretNames: boolean;
  readonly binding: {
    readonly ipAddress: BindingMode;
    readonly userAgent: BindingMode;
    readonly deviceId: BindingMode;
    /**
     * The number of leading bits of an IPv4 address to compare, up to 32. 0 compares the whole
     * address. @default 0
     */
    readonly ipPrefixV4?: number | undefined;
    /**
     * The number of leading bits of an IPv6 address to compare, up to 128. 0 compares the whole
     * address. @default 0
     */
    readonly ipPrefixV6?: number | undefined;
  };
  /**
   * The minimum authenticator assurance level (AAL) that is required to create a session, from 0 to
   * 3.
   */
  readonly minAal: number;
  /**
   * The maximum time between the user's authentication and the creation of a session, in ms. With
   * 0, any age is accepted, and the authentication time may be omitted.
   */
  readonly maxAuthAgeMs: number;
  /**
   * The name of the policy for the session that replaces an anonymous session at login, unless the
   * login names one. If empty, this policy is used.
   */
  readonly loginPolicy: string;
}

/** Additional restrictions for one tenant. A tenant without rules has none. */
export interface TenantRules {
  /** The policies that the tenant may use for new sessions, or undefined for all. */
  readonly policies: ReadonlySet<string> | undefined;
  /** The approximate limit on the tenant's live sessions, or undefined for no limit. */
  readonly maxLiveSessions: number | undefined;
}

const MINUTE_MS = 60_000;

/** The highest `maxAttributes`. Many tiny attributes are costly to process. */
export const ATTRIBUTES_MAX = 256;

/** The highest `maxAttributeBytes`. With its other fields, the largest session stays below 72 KiB. */
export const ATTRIBUTE_BYTES_MAX = 65_536;

/** Caps `maxAttributeBytes` for anonymous sessions, because any visitor can create them. */
export const ANONYMOUS_ATTRIBUTE_BYTES_MAX = 24_576;

/** The highest `maxPrivateAttributeBytes`. The largest login then fits every `receive_bytes_max`. */
export const PRIVATE_ATTRIBUTE_BYTES_MAX = 24_576;

/** The name of the policy that is used if a request names none. */
export const DEFAULT_POLICY_NAME = "default";

/** The policy that applies if none is configured. It does not allow recovery. */
export const DEFAULT_POLICY: SessionPolicy = {
  idleTimeoutMs: 30 * MINUTE_MS,
  absoluteTimeoutMs: 12 * 60 * MINUTE_MS,
  touchIntervalMs: MINUTE_MS,
  rotationGraceMs: 30_000,
  // This only bounds the memory of one subject. No user should lose a session that is in use.
  maxSessionsPerSubject: 100,
  limitAction: "evict-least-recently-used",
  maxSessionsPerDevice: 0,
  deviceLimitAction: "evict-oldest",
  recoveryWindowMs: 0,
  retentionMs: 10 * MINUTE_MS,
  historyVersions: 0,
  // Every validation returns the attributes, so an operator must opt in to more.
  maxAttributes: 64,
  maxAttributeBytes: 8192,
  maxPrivateAttributeBytes: 0,
  allowSecretNames: false,
  binding: { ipAddress: "off", userAgent: "off", deviceId: "off" },
  minAal: 0,
  maxAuthAgeMs: 0,
  loginPolicy: "",
};
