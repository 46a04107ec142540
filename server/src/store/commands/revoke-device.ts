import type { Revision } from "../../session/revision.js";
import type { ListCursor } from "./list-sessions.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** A command to revoke one batch of a subject's sessions on one device. */
export interface RevokeDeviceCommand extends Audited {
  readonly tenantId: string;
  readonly subject: string;
  readonly deviceId: string;
  /** If true, nothing is written unless at least one session is revoked. @default false */
  readonly ifAny?: boolean;
  /** The `progress` from the previous batch's result, or undefined for the first batch. */
  readonly progress: DeviceProgress | undefined;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
}

/**
 * The progress of a device revocation, including the head of the log and the time at its first
 * batch.
 */
export interface DeviceProgress {
  readonly notedHead: Revision;
  /** The time of the first batch. Sessions created later are new logins, and are not revoked. */
  readonly notedAtMs: number;
  readonly after: ListCursor | undefined;
  readonly revokedCount: number;
  readonly revision: Revision;
}

/** The result of one batch. An idempotent retry continues where the earlier attempt stopped. */
export type RevokeDeviceResult =
  | {
      readonly kind: "progress";
      readonly finished: boolean;
      readonly progress: DeviceProgress;
      /** The largest staleness bound that any instance has granted to caches, in ms. */
      readonly leaseMaxMs: number;
    }
  | RequestIdReused;
