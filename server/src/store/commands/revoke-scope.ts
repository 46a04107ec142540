import type { Revision } from "../../session/revision.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** The sessions that a cutoff covers. */
export type RevocationScope =
  | {
      readonly kind: "subject";
      readonly tenantId: string;
      readonly subject: string;
      /** Exempted and re-stamped; must be live and belong to the subject. */
      readonly exceptSessionId: string | undefined;
      /** True: nothing is done where the subject has no sessions. @default false */
      readonly ifAny?: boolean;
    }
  | {
      readonly kind: "tenant";
      readonly tenantId: string;
      readonly clientId: string;
      readonly createdBeforeMs: number | undefined;
      /**
       * The number of sessions that the result tells, and that of a repeat.
       * @default the number that count for the tenant
       */
      readonly countEstimate?: number | undefined;
    }
  | { readonly kind: "all" };

/** Sessions to end by a cutoff. */
export interface RevokeScopeCommand extends Audited {
  readonly partition: number;
  readonly scope: RevocationScope;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
}

/** The result of a cutoff. */
export type RevokeScopeResult =
  | {
      readonly kind: "revoked";
      readonly revision: Revision;
      /** From the subject's index, or the tenant's count; 0 for all. */
      readonly countEstimate: number;
      /** The largest staleness bound ever granted, in ms. */
      readonly leaseMaxMs: number;
    }
  /** The subject has no sessions, and the command asked for some. Nothing was applied. */
  | { readonly kind: "no-sessions" }
  | { readonly kind: "except-not-live" }
  | { readonly kind: "too-many-cutoffs"; readonly limit: number }
  | RequestIdReused;
