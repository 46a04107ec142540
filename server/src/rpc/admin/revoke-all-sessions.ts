import {
  InitiatingEntity,
  type RevokeAllSessionsRequest,
  type RevokeAllSessionsResponse,
} from "@coatcheck/proto";

import { toWireRevision } from "../../session/codec/convert.ts";
import type { SessionStore } from "../../store/session-store.ts";
import { revokeInEveryPartition } from "../common/every-partition.ts";
import type { PropagationWaiter } from "../common/propagation.ts";
import { causeEffect, causeOf, type RevocationCounters } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import { REVOKE_ALL_RULES } from "../validation/admin-rules.ts";
import { enforceRules } from "../validation/field-rules.ts";

export interface RevokeContext {
  readonly store: SessionStore;
  readonly counters: RevocationCounters;
  readonly propagation: PropagationWaiter;
}

/** Ends every session of every tenant, by one cutoff in each partition. */
export async function revokeAllSessions(
  { store, counters, propagation }: RevokeContext,
  request: RevokeAllSessionsRequest,
  call: AdmittedCall,
): Promise<RevokeAllSessionsResponse> {
  enforceRules(REVOKE_ALL_RULES, request);
  const adminRequest = { ...request, initiatingEntity: InitiatingEntity.ADMIN };
  const cutoff = await revokeInEveryPartition(store, {
    scopeIn: () => ({ kind: "all" }),
    cause: causeOf(adminRequest),
    call: {
      method: "RevokeAllSessions",
      scope: [],
      requestId: request.requestId,
      effect: causeEffect(adminRequest),
    },
    audit: call.origin,
  });
  counters.countEvents(cutoff.revisions.length);
  return {
    revisions: cutoff.revisions.map(toWireRevision),
    ...(await propagation.waitFor(request.propagation, cutoff, call)),
  };
}
