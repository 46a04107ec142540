import {
  ProviderLogin,
  type RevokeProviderSessionsRequest,
  type RevokeProviderSessionsResponse,
} from "@coatcheck/proto";

import { randomBase62 } from "../../base/random.js";
import { toWireRevision } from "../../session/codec/convert.js";
import { partitionOf } from "../../session/partition.js";
import type { Revision } from "../../session/revision.js";
import { afterFirstWrite } from "../../store/steps.js";
import { causeOf } from "../common/revocation.js";
import type { AdmittedCall } from "../pipeline/admitted-call.js";
import { enforceRules } from "../validation/field-rules.js";
import { LOGOUT_RULES } from "./logout-rules.js";
import { indexesOfLogout, type LogoutIndex, type ProviderEnvironment } from "./provider-index.js";

/** How long a logout refuses logins whose ID token was issued before it. */
const LOGOUT_KEPT_MS = 3_600_000;

/** One RevokeProviderSessions call. */
interface Logout {
  readonly environment: ProviderEnvironment;
  readonly request: RevokeProviderSessionsRequest;
  readonly context: AdmittedCall;
  /** The revision of each matching session's revocation, by session id. */
  readonly revoked: Map<string, Revision>;
}

/**
 * Records a provider's logout and revokes the matching sessions one by one. They stay in the index,
 * so a retry completes a call that stopped halfway, and returns the same sessions.
 */
export async function revokeProviderSessions(
  environment: ProviderEnvironment,
  request: RevokeProviderSessionsRequest,
  context: AdmittedCall,
): Promise<RevokeProviderSessionsResponse> {
  enforceRules(LOGOUT_RULES, request);
  const { tenantId, logout: claims = ProviderLogin.create() } = request;
  const indexes = indexesOfLogout(tenantId, claims);
  const revoked = new Map<string, Revision>();
  const logout = { environment, request, context, revoked };
  // A logout that matches nothing still takes memory, even if Redis is full.
  if (await matchesNothing(logout, indexes)) {
    await environment.rateLimits.admitEmptyRevocation(context.callerKey);
  }
  await afterFirstWrite(completeAll(indexes.map((index) => applyTo(logout, index))));
  return {
    sessions: [...revoked].map(([sessionId, at]) => ({ sessionId, revision: toWireRevision(at) })),
  };
}

async function matchesNothing(
  { environment }: Logout,
  indexes: readonly LogoutIndex[],
): Promise<boolean> {
  const read = await Promise.allSettled(
    indexes.map((index) =>
      environment.store.indexProvider({ ...index, step: "logout", keepMs: 0 }),
    ),
  );
  return read.every((one) => one.status === "fulfilled" && one.value.sessionIds.length === 0);
}

async function applyTo(logout: Logout, index: LogoutIndex): Promise<void> {
  const { store } = logout.environment;
  const step = { step: "logout", keepMs: LOGOUT_KEPT_MS } as const;
  const { sessionIds } = await store.indexProvider({ ...index, ...step });
  const gone: string[] = [];
  await completeAll(
    [...new Set(sessionIds.map(partitionOf))].map(async (partition) => {
      for (const sessionId of sessionIds.filter((id) => partitionOf(id) === partition)) {
        if (!(await revoke(logout, sessionId))) gone.push(sessionId);
      }
    }),
  );
  // Otherwise every replay of the logout would append another event for each of them.
  if (gone.length > 0) await store.indexProvider({ ...index, step: "remove", sessionIds: gone });
}

/** Revokes one session. If its record is gone, it notifies the caches (R1) and returns false. */
async function revoke(
  { environment: { store, counters }, request, context, revoked }: Logout,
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
    audit: context.origin,
  });
  if (result.kind === "revoked" || result.kind === "caches-notified") counters.countEvents(1);
  if (result.kind === "revoked") counters.countEnded(cause.reason, 1);
  if (result.kind !== "revoked" && result.kind !== "already-revoked") return false;
  revoked.set(result.recoveredAs ?? sessionId, result.revision);
  return true;
}

/** Rejects only after every step has finished, so that one failed partition stops no other. */
async function completeAll(steps: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(steps);
  await Promise.all(steps);
}
