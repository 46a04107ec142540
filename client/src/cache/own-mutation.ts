import type { RevocationEvent } from "../base/event.js";
import type { Revision } from "../base/revision.js";
import type { SessionEnd } from "../base/session.js";

/**
 * The effect of one of this client's own calls. The cache is told of it before the
 * call's promise resolves: a caller that awaited a revocation must not be shown
 * the session again.
 */
export type OwnMutation =
  | {
      readonly kind: "revoked";
      readonly sessionId: string;
      readonly revision: Revision;
      readonly end: SessionEnd;
      /** The tenant that the call was for. */
      readonly tenantId?: string;
    }
  | { readonly kind: "changed"; readonly sessionId: string; readonly revision: Revision }
  /** The call may have changed the session, or not: what is cached may be out of date. */
  | { readonly kind: "uncertain"; readonly sessionId: string }
  /** Many sessions ended, as an event of the log would say it. */
  | { readonly kind: "cutoff"; readonly event: RevocationEvent }
  /** Some sessions of a subject may have ended, and the reply does not name them. */
  | {
      readonly kind: "subject-uncertain";
      readonly tenantId: string;
      readonly subject: string;
      readonly revision: Revision | undefined;
    }
  /** Any session of a tenant may have ended, at these revisions or before. */
  | {
      readonly kind: "tenant-uncertain";
      readonly tenantId: string;
      readonly revisions: readonly Revision[];
    };
