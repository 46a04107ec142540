import {
  InitiatingEntity,
  type RevokeAllSessionsRequest,
  type RevokeAllSessionsResponse,
} from "@coatcheck/proto";

import { toWireRevision } from "../../session/codec/convert.js";
import type { RevocationReason } from "../../session/outcome.js";
import type { SessionStore } from "../../store/session-store.js";
import type { CallContext } from "../pipeline/call-context.js";
import { cutEverywhere } from "../pipeline/every-partition.js";
import type { RevocationWaits } from "../pipeline/revocation-waits.js";
import { REVOKE_ALL_RULES } from "../validation/admin-rules.js";
import { enforceRules } from "../validation/field-rules.js";
import { causeEffect, causeOf } from "../wire/revocation-cause.js";

/** The dependencies of the admin handlers that revoke sessions. */
export interface RevokingEnvironment {
  readonly store: SessionStore;
  readonly counters: {
    countEvents(events: number): void;
    countEnded(reason: RevocationReason, sessions: number): void;
  };
  readonly waits: RevocationWaits;
}

/** Ends every session of every tenant, by one cutoff in each partition. */
export async function revokeAllSessions(
  { store, counters, waits }: RevokingEnvironment,
  request: RevokeAllSessionsRequest,
  context: CallContext,
): Promise<RevokeAllSessionsResponse> {
  enforceRules(REVOKE_ALL_RULES, request);
  const caused = { ...request, initiatingEntity: InitiatingEntity.ADMIN };
  const cut = await cutEverywhere(store, {
    scopeIn: () => ({ kind: "all" }),
    cause: causeOf(caused),
    call: {
      method: "RevokeAllSessions",
      scope: [],
      requestId: request.requestId,
      effect: causeEffect(caused),
    },
    audit: context.origin,
  });
  counters.countEvents(cut.revisions.length);
  return {
    revisions: cut.revisions.map(toWireRevision),
    ...(await waits.reach(request.propagation, cut, context)),
  };
}
