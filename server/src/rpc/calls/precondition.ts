import type { Added } from "@coatcheck/proto";

import { type Caller, tenantIdsOf } from "../../callers/caller.js";
import type { Precondition } from "../../store/commands/precondition.js";

/** The part of a request that says whose session it means. */
interface Named extends Added<{
  /** Empty: any tenant of the caller. */
  readonly tenantId: string;
}> {
  /** Only with a tenant, as the rules of the request make sure. */
  readonly subject?: string | undefined;
}

/**
 * Makes the precondition of a request that names a session by its id or a token: the
 * tenants that its caller may touch, narrowed to the one that it names. Undefined where
 * any session meets it.
 */
export function preconditionOf(
  caller: Caller,
  { tenantId, subject }: Named,
): Precondition | undefined {
  const tenantIds = tenantIdsOf(caller, tenantId);
  return tenantIds && { tenantIds, subject };
}
