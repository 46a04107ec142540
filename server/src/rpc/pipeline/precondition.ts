import type { Added } from "@coatcheck/proto";

import { type Caller, tenantIdsOf } from "../../configuration/callers/caller.js";
import type { Precondition } from "../../store/commands/precondition.js";

/** The request fields that state who must own the session. */
interface Named extends Added<{
  /** If empty, the session may belong to any tenant that the caller can access. */
  readonly tenantId: string;
}> {
  /** The request rules allow a subject only together with a tenant. */
  readonly subject?: string | undefined;
}

/**
 * Builds the ownership check for a request that identifies a session by id or token. The session
 * must belong to a tenant that the caller may access and, if the request names a tenant, to that
 * one. Returns undefined if any session qualifies.
 */
export function preconditionOf(
  caller: Caller,
  { tenantId, subject }: Named,
): Precondition | undefined {
  const tenantIds = tenantIdsOf(caller, tenantId);
  return tenantIds && { tenantIds, subject };
}
