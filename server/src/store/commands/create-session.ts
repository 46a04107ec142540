import type { SessionEnd, ValidationOutcome } from "../../session/outcome.js";
import type { SessionPolicy } from "../../session/policy.js";
import type { Revision } from "../../session/revision.js";
import type { StatedFacts } from "../../session/rules/checks.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { SessionRecord } from "./session-record.js";

/** A session to create. */
export interface CreateCommand extends Audited {
  /** Carries the partition: the subject's, or any for an anonymous session. */
  readonly sessionId: string;
  readonly tenantId: string;
  /** Empty: anonymous; no index, no limit, no subject cutoff. */
  readonly subject: string;
  readonly clientId: string;
  readonly device: {
    readonly id: string;
    readonly ipAddress: string;
    readonly userAgent: string;
  };
  readonly policy: SessionPolicy;
  readonly checked: StatedFacts;
  readonly facts: Buffer;
  /** SHA-256 of the token, lower-case hex. */
  readonly tokenDigest: string;
  /**
   * The nonce that the token was derived with, lower-case hex. Kept with the request, never
   * secret.
   */
  readonly nonce: string;
  /** SHA-256 of the recovery token, lower-case hex, where the policy allows recovery. */
  readonly recoveryDigest: string | undefined;
  readonly request: RequestRecord | undefined;
  /**
   * Live sessions of the tenant, in all partitions; undefined: any number. Each
   * partition refuses above its share, see `session/partition.ts`.
   */
  readonly tenantSessionsMax?: number | undefined;
  /**
   * Digest of the session that this one takes over from, where that may happen once: for
   * ten minutes no other session is created under it while this one lives.
   */
  readonly claim?: string | undefined;
  /**
   * The session that this one goes on for, of the same tenant and subject. It must have ended by
   * idleness alone and its window must not be over; then it ends in the same step. The new one
   * keeps its creation and the revision it was issued at, so that cutoffs find it as they would have
   * found the old one, the age of its authentication, and no more than what was left of its life.
   */
  readonly recovers?: { readonly sessionId: string; readonly recoveryDigest: string } | undefined;
  /**
   * Given for a session of another store. Its id is kept under `ticket` for `keepMs`, in the same
   * step; while that mapping holds anything the result is `claimed`, with what it holds. The last
   * use of the session was `unusedMs` ago.
   */
  readonly imported?:
    | {
        readonly ticket: string;
        readonly keepMs: number;
        readonly unusedMs: number;
      }
    | undefined;
  /** Base of the event ids of evictions. */
  readonly eventId: string;
}

/**
 * The result of one step of a creation. A step does a bounded amount of work, and where there is
 * more to do the next one goes on from its progress.
 */
export type CreateStep<Progress> =
  | CreateResult
  | {
      readonly kind: "more";
      /** The sessions that this step ended. */
      readonly evicted: number;
      readonly progress: Progress;
    };

/** The result of a creation. */
export type CreateResult =
  | {
      readonly kind: "created";
      /** The first call's, where this is a repeat. */
      readonly sessionId: string;
      readonly nonce: string;
      readonly tokenDigest: string;
      /** The sessions that the creation itself ended. */
      readonly evicted: readonly string[];
      /** The number of sessions above the limit that its earlier steps ended. */
      readonly surplus: number;
      readonly revision: Revision;
      readonly record: SessionRecord;
      /** True if an earlier call with the same request did the work. */
      readonly repeated: boolean;
    }
  /** At least as many sessions live as may. Those that are not known to have ended are counted. */
  | { readonly kind: "limit-reached"; readonly liveSessions: number }
  /** As many of the subject's sessions live on the device as may. Nothing was written or evicted. */
  | { readonly kind: "device-full"; readonly liveSessions: number }
  /** The tenant has its share of sessions in this partition. Nothing was written or evicted. */
  | { readonly kind: "tenant-full" }
  /**
   * Applied before, and the session is no longer live or its token no longer current or in grace.
   */
  | { readonly kind: "superseded"; readonly sessionId: string }
  /** Another call created a session under the same claim, and it lives. Nothing was applied. */
  | { readonly kind: "claimed"; readonly sessionId: string }
  /**
   * The session to recover cannot be: `valid` where it lives. Nothing was applied, unless this
   * very call detected reuse: a recovery token that was spent comes back late, so it has been in
   * other hands, and what it bought has ended at `revision`.
   */
  | {
      readonly kind: "unrecoverable";
      readonly outcome: ValidationOutcome;
      readonly end: SessionEnd | undefined;
      readonly revision: Revision | undefined;
    }
  | RequestIdReused;
