import type { Revision } from "../../session/revision.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** The sessions that a cutoff covers. */
export type RevocationScope =
  | {
      readonly kind: "subject";
      readonly tenantId: string;
      readonly subject: string;
      /**
       * A session to exempt, which is reissued at the cutoff's revision. It must be live and belong
       * to the subject.
       */
      readonly exceptSessionId: string | undefined;
      /** If true, nothing is written if the subject has no sessions. @default false */
      readonly ifAny?: boolean;
    }
  | {
      readonly kind: "tenant";
      readonly tenantId: string;
      readonly clientId: string;
      readonly createdBeforeMs: number | undefined;
      /**
       * The session count to report in the result, including to idempotent retries.
       * @default the tenant's session count in this partition
       */
      readonly countEstimate?: number | undefined;
    }
  | { readonly kind: "all" };

/** A command to revoke a group of sessions in one partition with a cutoff. */
export interface RevokeScopeCommand extends Audited {
  readonly partition: number;
  readonly scope: RevocationScope;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
  /** If true, the sessions that this step marks as revoked are not archived. @default false */
  readonly skipsArchive?: boolean;
}

/** The result of a cutoff. */
export type RevokeScopeResult =
  | {
      readonly kind: "revoked";
      readonly revision: Revision;
      /**
       * The estimated number of revoked sessions, from the subject's index or the tenant's count.
       * It is 0 for the scope `all`.
       */
      readonly countEstimate: number;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
    }
  /** The subject has no sessions and `ifAny` was set, so nothing was applied. */
  | { readonly kind: "no-sessions" }
  | { readonly kind: "except-not-live" }
  | { readonly kind: "too-many-cutoffs"; readonly limit: number }
  | RequestIdReused;
