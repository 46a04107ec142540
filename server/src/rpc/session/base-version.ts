import type { Session } from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";

/*
 * Keeps a write that was derived from older data from undoing UpdateSubjectSessions (P-142). Only the
 * caller knows that data, so the authority refuses the write, and the caller decides what to repeat.
 */

/** A version that never matches. It forces a conflict unless the call is an idempotent retry. */
export const NO_VERSION = 0;

/** True if UpdateSubjectSessions has changed the session since the request's base version. */
export function missesSubjectUpdate(
  { baseVersion }: { readonly baseVersion?: bigint | undefined },
  { subjectUpdateVersion = 0n }: Session,
): boolean {
  return baseVersion !== undefined && baseVersion < subjectUpdateVersion;
}

export function subjectUpdateConflict(): RpcError {
  return new RpcError(
    "VERSION_CONFLICT",
    "UpdateSubjectSessions has changed the session since base_version; read it again and retry",
    { metadata: { base_version: "outdated" } },
  );
}
