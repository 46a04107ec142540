import type { EventTarget } from "../base/event.ts";
import type { Revision } from "../base/revision.ts";
import type { SessionEnd } from "../base/session.ts";
import { isSessionId } from "../base/token.ts";
import type { OwnMutation } from "../cache/mutation-applier.ts";
import type {
  CreateReply,
  RecoverReply,
  RevokedSession,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RevokeTenantCall,
  RevokeTenantReply,
  RotateReply,
} from "../transport/transport.ts";

/*
 * Derives cache updates from the response to each of this client's own mutations. They are applied
 * before the caller's promise resolves, so the cache does not have to wait for the same events to
 * arrive through the log.
 */

/**
 * Returns the cache updates for the sessions that a creation evicted because of a session limit.
 */
export function updatesAfterCreate(
  reply: Pick<CreateReply, "evicted" | "revision">,
): readonly OwnMutation[] {
  const { revision } = reply;
  if (revision === undefined) return [];
  return reply.evicted.filter(isSessionId).map((sessionId) => ({
    kind: "revoked",
    sessionId,
    // The evictions were logged at or before the creation's revision.
    revision,
    sessionEnd: sessionEndFor("limit-exceeded"),
  }));
}

/** Returns the cache update for a rotation, which changed, revoked or replaced the session. */
export function updatesAfterRotate(sessionId: string, reply: RotateReply): readonly OwnMutation[] {
  const { revision, replacedRevision, ended } = reply;
  if (replacedRevision !== undefined) {
    const sessionEnd = sessionEndFor("replaced");
    return [{ kind: "revoked", sessionId, revision: replacedRevision, sessionEnd }];
  }
  if (revision !== undefined && ended?.reason === "token-reuse") {
    return [{ kind: "revoked", sessionId, revision, sessionEnd: ended }];
  }
  // After a login, `revision` belongs to the new session and does not apply to the old one.
  const isSameSession = reply.session?.sessionId === sessionId;
  if (revision !== undefined && isSameSession) {
    return [{ kind: "changed", sessionId, revision }];
  }
  return [{ kind: "uncertain", sessionId }];
}

/** Returns the cache updates for a recovery, which replaces the old session with a new one. */
export function updatesAfterRecover(
  sessionId: string,
  reply: RecoverReply,
): readonly OwnMutation[] {
  const { outcome, revision } = reply;
  if (outcome !== "valid" || revision === undefined) return [{ kind: "uncertain", sessionId }];
  const sessionEnd = sessionEndFor("replaced");
  return [{ kind: "revoked", sessionId, revision, sessionEnd }, ...updatesAfterCreate(reply)];
}

/**
 * Returns the cache update for a revocation. If the named session had been recovered, the update
 * applies to its successor. If the session was already revoked, only the authority knows the
 * reason, so the cache entry is invalidated without a tombstone. The same applies if the authority
 * has no record of the session.
 */
export function updatesAfterRevoke(
  requestedSessionId: string,
  reply: RevokeReply,
  sessionEnd: SessionEnd,
): readonly OwnMutation[] {
  const { revision, recoveredAs: sessionId = requestedSessionId } = reply;
  if (!isSessionId(sessionId)) return [];
  if (revision === undefined) return reply.found ? [{ kind: "uncertain", sessionId }] : [];
  if (reply.alreadyRevoked || !reply.found) return [{ kind: "changed", sessionId, revision }];
  return [{ kind: "revoked", sessionId, revision, sessionEnd }];
}

/** Returns the cache update for revoking an imported session by its old id. */
export function updatesAfterRevokeImported(
  requestedSessionId: string,
  reply: RevokeReply,
): readonly OwnMutation[] {
  return updatesAfterRevoke(requestedSessionId, reply, {
    ...sessionEndFor("user-logout"),
    initiatingEntity: "user",
  });
}

/**
 * Returns the cache updates for a provider's logout. Some sessions may have been revoked earlier
 * for another reason, so the entries are invalidated without a tombstone.
 */
export function updatesAfterRevokeProvider(
  revokedSessions: readonly RevokedSession[],
): readonly OwnMutation[] {
  return revokedSessions
    .filter(({ sessionId }) => isSessionId(sessionId))
    .map(({ sessionId, revision }) =>
      revision === undefined
        ? { kind: "uncertain", sessionId }
        : { kind: "changed", sessionId, revision },
    );
}

/**
 * Returns the same cutoff event that the log will deliver for a subject's revocation. A revocation
 * by device invalidates all of the subject's entries instead, because the response does not list
 * the affected sessions.
 */
export function updatesAfterRevokeSubject(
  call: RevokeSubjectCall,
  reply: RevokeSubjectReply,
): readonly OwnMutation[] {
  const { tenantId, subject, scope } = call;
  const { revision } = reply;
  if (revision === undefined || scope.kind === "device") {
    return [{ kind: "subject-uncertain", tenantId, subject, revision }];
  }
  const exemptSessionIds = scope.kind === "except" ? [scope.sessionId] : [];
  return [cutoffOf(call, { kind: "subject", subject, except: exemptSessionIds }, revision)];
}

/**
 * Returns the cutoff event of each partition for a tenant's revocation. With `createdBeforeMs`, it
 * invalidates the tenant's entries instead: the authority may have adjusted that time to its own
 * clock, and only the log has the final value.
 */
export function updatesAfterRevokeTenant(
  call: RevokeTenantCall,
  { revisions }: Pick<RevokeTenantReply, "revisions">,
): readonly OwnMutation[] {
  const { tenantId, clientId, createdBeforeMs } = call;
  if (call.dryRun) return [];
  if (createdBeforeMs !== undefined) return [{ kind: "tenant-uncertain", tenantId, revisions }];
  const target = { kind: "tenant", clientId, createdBeforeMs } as const;
  return revisions.map((revision) => cutoffOf(call, target, revision));
}

function cutoffOf(
  { tenantId, reason, initiatingEntity }: RevokeSubjectCall | RevokeTenantCall,
  target: EventTarget,
  revision: Revision,
): OwnMutation {
  return {
    kind: "cutoff",
    event: {
      revision,
      eventId: "",
      kind: "revoked",
      trigger: undefined,
      target,
      cutoff: revision,
      tenantId,
      reason,
      initiatingEntity,
      revokedAtMs: undefined,
    },
  };
}

function sessionEndFor(reason: SessionEnd["reason"]): SessionEnd {
  return { reason, atMs: undefined, initiatingEntity: "system", reasonUser: "" };
}
