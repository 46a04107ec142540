import type { SessionEnd, ValidationOutcome } from "../../session/outcome.ts";
import type { SessionPolicy } from "../../session/policy.ts";
import type { Revision } from "../../session/revision.ts";
import type { StatedAuthentication } from "../../session/rules/checks.ts";
import type { Audited, IdempotentRequest, RequestIdReused } from "./common.ts";
import type { SessionRecord } from "./session-record.ts";

/** The most events that a creation reads after `checkedThrough`. `lib/login_marker.lua` has a copy. */
export const UNCHECKED_EVENTS_MAX = 100;

export interface CreateCommand extends Audited {
  /**
   * The id encodes the partition, which is the subject's, or an arbitrary one for an anonymous
   * session.
   */
  readonly sessionId: string;
  readonly tenantId: string;
  /**
   * Empty for an anonymous session, which has no subject index, session limit or subject cutoff.
   */
  readonly subject: string;
  readonly clientId: string;
  readonly device: {
    readonly id: string;
    readonly ipAddress: string;
    readonly userAgent: string;
  };
  readonly policy: SessionPolicy;
  /** The policy's name, as `data` has it. The memory store cannot read it there. */
  readonly policyName?: string;
  /** The names of the policies whose sessions the subject's limit neither counts nor evicts. */
  readonly exemptPolicies?: readonly string[] | undefined;
  /** The longest idle timeout that an update can set, in ms, or undefined for no ceiling. */
  readonly maxIdleTimeoutMs?: number | undefined;
  /** The digest under which `listLabeled` finds the session, if any. */
  readonly labelDigest?: string | undefined;
  readonly authentication: StatedAuthentication;
  readonly data: Buffer;
  /** The encoded private attributes, or undefined if there are none. */
  readonly privateData?: Buffer | undefined;
  /** SHA-256 of the token, lower-case hex. */
  readonly tokenDigest: string;
  /**
   * The nonce from which the token was derived, in lower-case hex. It is not secret, and is stored
   * in the idempotency record.
   */
  readonly nonce: string;
  /** SHA-256 of the recovery token in lower-case hex, if the policy allows recovery. */
  readonly recoveryDigest: string | undefined;
  readonly request: IdempotentRequest | undefined;
  /**
   * The tenant's limit on live sessions across all partitions, or undefined for no limit. Each
   * partition enforces its own share; see `session/partition.ts`.
   */
  readonly tenantSessionsMax?: number | undefined;
  /**
   * The digest of a session that this one replaces and that may be replaced only once. For ten
   * minutes, no other session can be created with the same claim while this one is live.
   */
  readonly claim?: string | undefined;
  /**
   * The session to recover, which must have the same tenant and subject. It must have ended only
   * through its idle timeout, and still be within its recovery window. It is revoked in the same
   * step. The new session inherits its creation time and issue revision, so the same cutoffs apply.
   * It also inherits the authentication time, and cannot outlive the old absolute deadline.
   * It keeps the label, the ceiling, and an idle timeout that a creation or an update requested.
   * The result is `outdated` if it is no longer at `version`, from which `data` was copied.
   */
  readonly recovers?:
    | { readonly sessionId: string; readonly recoveryDigest: string; readonly version?: number }
    | undefined;
  /**
   * The replaced session from which this one was copied. The result is `version-conflict` if it is at
   * another version. Otherwise it leaves its subject's index. `deadlineMs` limits the new session's
   * absolute deadline, in the store's time.
   */
  readonly succeeds?:
    | {
        readonly sessionId: string;
        readonly version: number;
        readonly deadlineMs?: number | undefined;
      }
    | undefined;
  /**
   * The id of an ended session that this one continues, so that a revocation can follow it here. It is
   * ignored unless it has the same tenant and subject. The result is `barred` if a revocation came first.
   */
  readonly continues?: string | undefined;
  /**
   * The revision up to which the log is known not to refuse this login. The result is `outdated`
   * unless the log has all later events, at most `UNCHECKED_EVENTS_MAX` in the same generation, and
   * each is about a single session or another subject.
   */
  readonly checkedThrough?: Revision | undefined;
  /**
   * Set for a session that is imported from another store. The same step stores an import mapping
   * from `mappingKey` to the new session id for `keepMs`. If that mapping already exists, the result is
   * `claimed` with the mapping's value. `unusedMs` is the time since the session's last activity.
   */
  readonly imported?:
    | {
        readonly mappingKey: string;
        readonly keepMs: number;
        readonly unusedMs: number;
      }
    | undefined;
  /** The prefix for the event ids of any evictions. */
  readonly eventId: string;
}

/**
 * The result of one step of a creation. Each step does a bounded amount of work. If it returns
 * `more`, the next step continues from its `progress`.
 */
export type CreateStep<Progress> =
  | CreateResult
  | {
      readonly kind: "more";
      /** The number of sessions that this step evicted. */
      readonly evicted: number;
      readonly progress: Progress;
    };

export type CreateResult =
  | {
      readonly kind: "created";
      /** For an idempotent retry, this is the id of the session that the first call created. */
      readonly sessionId: string;
      readonly nonce: string;
      readonly tokenDigest: string;
      /** The ids of the sessions that were evicted to make room for this one. */
      readonly evicted: readonly string[];
      /**
       * The number of sessions that earlier steps evicted because they already exceeded the limit.
       */
      readonly surplus: number;
      readonly revision: Revision;
      readonly record: SessionRecord;
      /** True if this was an idempotent retry of an earlier call. */
      readonly repeated: boolean;
    }
  /**
   * The subject has reached its session limit. `liveSessions` counts all sessions that are not
   * known to have ended.
   */
  | { readonly kind: "limit-reached"; readonly liveSessions: number }
  /** The subject has reached its session limit on this device. Nothing was written or evicted. */
  | { readonly kind: "device-full"; readonly liveSessions: number }
  /**
   * The tenant has used up this partition's share of its session limit. Nothing was written or
   * evicted.
   */
  | { readonly kind: "tenant-full" }
  /** The caller must check the log or read the session to recover again. Nothing was written. */
  | { readonly kind: "outdated" }
  /** The session in `succeeds` has changed. Nothing was written. */
  | { readonly kind: "version-conflict" }
  /** The session in `continues` has been revoked by its id since it ended. Nothing was written. */
  | { readonly kind: "barred" }
  /**
   * The request was already applied, but its session has since ended or its token is no longer
   * valid.
   */
  | { readonly kind: "superseded"; readonly sessionId: string }
  /**
   * Another call already created a live session with the same claim, or the same import mapping
   * exists. Nothing was applied.
   */
  | { readonly kind: "claimed"; readonly sessionId: string }
  /**
   * The session cannot be recovered. `outcome` gives the reason, and is `valid` if the session is
   * still live. Nothing was applied, unless this call detected late reuse of a spent recovery
   * token. In that case the token is assumed to be stolen, and the session recovered with it was
   * revoked at `revision`.
   */
  | {
      readonly kind: "unrecoverable";
      readonly outcome: ValidationOutcome;
      readonly end: SessionEnd | undefined;
      readonly revision: Revision | undefined;
    }
  | RequestIdReused;
