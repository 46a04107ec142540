import type { Revision } from "../../session/revision.js";
import type { ListCursor } from "./list-sessions.js";
import type { Audited, RequestIdReused, RequestRecord } from "./request.js";
import type { RevocationCause } from "./revocation-cause.js";

/** One batch of ending a subject's sessions on one device. */
export interface RevokeDeviceCommand extends Audited {
  readonly tenantId: string;
  readonly subject: string;
  readonly deviceId: string;
  /** True: nothing is written where no session ends. @default false */
  readonly ifAny?: boolean;
  /** Undefined for the first batch, then `progress` of the result before. */
  readonly progress: DeviceProgress | undefined;
  readonly cause: RevocationCause;
  readonly request: RequestRecord | undefined;
  readonly eventId: string;
}

/** The progress of a device revocation, with the head and instant noted at its first batch. */
export interface DeviceProgress {
  readonly notedHead: Revision;
  /** Sessions created after it are exempted: they are logins after the call. */
  readonly notedAtMs: number;
  readonly after: ListCursor | undefined;
  readonly revokedCount: number;
  readonly revision: Revision;
}

/** The result of a batch. A repeat goes on from where the first attempt got to. */
export type RevokeDeviceResult =
  | {
      readonly kind: "progress";
      readonly finished: boolean;
      readonly progress: DeviceProgress;
      /** The largest staleness bound ever granted, in ms. */
      readonly leaseMaxMs: number;
    }
  | RequestIdReused;
