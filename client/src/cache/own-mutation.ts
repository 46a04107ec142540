import type { RevocationEvent } from "../base/event.js";
import type { Revision } from "../base/revision.js";
import type { SessionEnd } from "../base/session.js";

/**
 * The effect of one of this client's own calls. It is applied to the cache before the call's
 * promise resolves, so that a caller that awaited a revocation never sees the session as valid
 * again.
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
  /** The call may have changed the session, so its cache entry may be out of date. */
  | { readonly kind: "uncertain"; readonly sessionId: string }
  /** The call revoked a group of sessions. `event` matches the event that the log will deliver. */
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
