import {
  InitiatingEntity,
  ProviderLogin,
  RevocationReason,
  type RevokeProviderSessionsRequest,
  type RevokeProviderSessionsResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.ts";
import { toWireRevision } from "../../session/codec/convert.ts";
import { partitionOf } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { afterFirstWrite } from "../../store/steps.ts";
import { causeOf } from "../common/revocation.ts";
import type { AdmittedCall } from "../pipeline/admitted-call.ts";
import {
  enforceRules,
  freeText,
  identifier,
  knownEnum,
  mustBe,
  rulesOf,
} from "../validation/field-rules.ts";
import { providerLogin } from "../validation/provider-rules.ts";
import { REASON_BYTES } from "../validation/revoke-rules.ts";
import { TENANT_ID_BOUNDS } from "../validation/session-rules.ts";
import { indexesOfLogout, type LogoutIndex, type ProviderContext } from "./provider-index.ts";

/** How long a logout refuses logins whose ID token was issued before it. */
const LOGOUT_RETENTION_MS = 3_600_000;

const LOGOUT_RULES = rulesOf<RevokeProviderSessionsRequest>(
  {
    tenantId: [identifier("tenant_id", (m) => m.tenantId, TENANT_ID_BOUNDS)],
    logout: providerLogin<RevokeProviderSessionsRequest>("logout", (m) => m.logout),
    reason: [knownEnum("reason", (m) => m.reason, RevocationReason)],
    initiatingEntity: [knownEnum("initiating_entity", (m) => m.initiatingEntity, InitiatingEntity)],
    reasonAdmin: [freeText("reason_admin", (m) => m.reasonAdmin, REASON_BYTES)],
    reasonUser: [freeText("reason_user", (m) => m.reasonUser, REASON_BYTES)],
  },
  [mustBe("logout", "set", (m) => m.logout !== undefined)],
);

/** One RevokeProviderSessions call. */
interface Logout {
  readonly context: ProviderContext;
  readonly request: RevokeProviderSessionsRequest;
  readonly call: AdmittedCall;
  /** The revision of each matching session's revocation, by session id. */
  readonly revoked: Map<string, Revision>;
}

/**
 * Records a provider's logout and revokes the matching sessions one by one. They stay in the index,
 * so a retry completes a call that stopped halfway, and returns the same sessions.
 */
export async function revokeProviderSessions(
  context: ProviderContext,
  request: RevokeProviderSessionsRequest,
  call: AdmittedCall,
): Promise<RevokeProviderSessionsResponse> {
  enforceRules(LOGOUT_RULES, request);
  const { tenantId, logout: claims = ProviderLogin.create() } = request;
  const indexes = indexesOfLogout(tenantId, claims);
  const revoked = new Map<string, Revision>();
  const logout = { context, request, call, revoked };
  // A logout that matches nothing still takes memory, even if Redis is full.
  if (await matchesNothing(logout, indexes)) {
    await context.rateLimits.admitEmptyRevocation(call.callerKey);
  }
  await afterFirstWrite(completeAll(indexes.map((index) => applyTo(logout, index))));
  return {
    sessions: [...revoked].map(([sessionId, at]) => ({ sessionId, revision: toWireRevision(at) })),
  };
}

async function matchesNothing(
  { context }: Logout,
  indexes: readonly LogoutIndex[],
): Promise<boolean> {
  const read = await Promise.allSettled(
    indexes.map((index) => context.store.indexProvider({ ...index, step: "logout", keepMs: 0 })),
  );
  return read.every((one) => one.status === "fulfilled" && one.value.sessionIds.length === 0);
}

async function applyTo(logout: Logout, index: LogoutIndex): Promise<void> {
  const { store } = logout.context;
  const step = { step: "logout", keepMs: LOGOUT_RETENTION_MS } as const;
  const { sessionIds } = await store.indexProvider({ ...index, ...step });
  const staleIds: string[] = [];
  await completeAll(
    [...new Set(sessionIds.map(partitionOf))].map(async (partition) => {
      for (const sessionId of sessionIds.filter((id) => partitionOf(id) === partition)) {
        if (!(await revoke(logout, sessionId))) staleIds.push(sessionId);
      }
    }),
  );
  // Otherwise every replay of the logout would append another event for each of them.
  if (staleIds.length > 0)
    await store.indexProvider({ ...index, step: "remove", sessionIds: staleIds });
}

/** Revokes one session. If its record is gone, it notifies the caches (R1) and returns false. */
async function revoke(
  { context: { store, counters }, request, call, revoked }: Logout,
  sessionId: string,
): Promise<boolean> {
  const cause = causeOf(request);
  const result = await store.revoke({
    sessionId,
    presentedDigest: undefined,
    precondition: { tenantIds: [request.tenantId] },
    cause,
    notifiesCaches: true,
    request: undefined,
    eventId: randomBase62(22),
    audit: call.origin,
  });
  if (result.kind === "caches-notified") counters.countEvents(1);
  if (result.kind === "revoked") counters.countRevoked(cause.reason, 1);
  if (result.kind !== "revoked" && result.kind !== "already-revoked") return false;
  revoked.set(result.recoveredAs ?? sessionId, result.revision);
  return true;
}

/** Rejects only after every step has finished, so that one failed partition stops no other. */
async function completeAll(steps: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(steps);
  await Promise.all(steps);
}
