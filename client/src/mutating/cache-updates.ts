import type { SessionEnd } from "../base/session.js";
import { isSessionId } from "../base/token.js";
import type { OwnMutation } from "../cache/own-mutation.js";
import type {
  CreateReply,
  RecoverReply,
  RevokeReply,
  RevokeSubjectCall,
  RevokeSubjectReply,
  RevokeTenantCall,
  RevokeTenantReply,
  RotateReply,
} from "../transport/transport.js";

/*
 * The updates of this client's cache that follow from the reply to each mutation. They are
 * applied before the caller's promise resolves, so the cache does not wait for the log to
 * bring the same events.
 */

/** Lists the sessions that a creation ended to keep the subject within its limit. */
export function afterCreate(
  reply: Pick<CreateReply, "evicted" | "revision">,
): readonly OwnMutation[] {
  const { revision } = reply;
  if (revision === undefined) return [];
  return reply.evicted.filter(isSessionId).map((sessionId) => ({
    kind: "revoked",
    sessionId,
    // The evictions lie at or before the head that the creation ended at.
    revision,
    end: endedBecause("limit-exceeded"),
  }));
}

/** Tells that a rotation changed the session, ended it, or replaced it by another. */
export function afterRotate(sessionId: string, reply: RotateReply): readonly OwnMutation[] {
  const { revision, replacedRevision, ended } = reply;
  if (replacedRevision !== undefined) {
    const end = endedBecause("replaced");
    return [{ kind: "revoked", sessionId, revision: replacedRevision, end }];
  }
  if (revision !== undefined && ended?.reason === "token-reuse") {
    return [{ kind: "revoked", sessionId, revision, end: ended }];
  }
  // The revision of a login is the new session's, and says nothing of the one it left behind.
  const isSame = reply.session?.sessionId === sessionId;
  if (revision !== undefined && isSame) {
    return [{ kind: "changed", sessionId, revision }];
  }
  return [{ kind: "uncertain", sessionId }];
}

/** Tells that a session ended because another one goes on for it. */
export function afterRecover(sessionId: string, reply: RecoverReply): readonly OwnMutation[] {
  const { outcome, revision } = reply;
  if (outcome !== "valid" || revision === undefined) return [{ kind: "uncertain", sessionId }];
  const end = endedBecause("replaced");
  return [{ kind: "revoked", sessionId, revision, end }, ...afterCreate(reply)];
}

/**
 * Tells that a session was ended by this call, and in place of one that was recovered the one that
 * went on for it. If an earlier call had ended it, only the authority knows the reason, so what is
 * cached is marked as out of date. So is a session of which the authority has no record.
 */
export function afterRevoke(
  named: string,
  reply: RevokeReply,
  end: SessionEnd,
): readonly OwnMutation[] {
  const { revision, recoveredAs: sessionId = named } = reply;
  if (!isSessionId(sessionId)) return [];
  if (revision === undefined) return reply.found ? [{ kind: "uncertain", sessionId }] : [];
  if (reply.alreadyRevoked || !reply.found) return [{ kind: "changed", sessionId, revision }];
  return [{ kind: "revoked", sessionId, revision, end }];
}

/** Tells the same of a logout in the store that the session was imported from. */
export function afterRevokeImported(named: string, reply: RevokeReply): readonly OwnMutation[] {
  return afterRevoke(named, reply, { ...endedBecause("user-logout"), initiatingEntity: "user" });
}

/**
 * Tells a cutoff in the words of the event that the log will bring. By device, it tells only
 * that some sessions of the subject may have ended: the reply does not name them.
 */
export function afterRevokeSubject(
  call: RevokeSubjectCall,
  reply: RevokeSubjectReply,
): readonly OwnMutation[] {
  const { tenantId, subject, scope } = call;
  const { revision } = reply;
  if (revision === undefined || scope.kind === "device") {
    return [{ kind: "subject-uncertain", tenantId, subject, revision }];
  }
  const except = scope.kind === "except" ? [scope.sessionId] : [];
  return [
    {
      kind: "cutoff",
      event: {
        revision,
        eventId: "",
        kind: "revoked",
        trigger: undefined,
        target: { kind: "subject", subject, except },
        cutoff: revision,
        tenantId,
        reason: call.reason,
        initiatingEntity: call.initiatingEntity,
        revokedAtMs: undefined,
      },
    },
  ];
}

/**
 * Tells the cutoff of each partition in the words of its event. One with an instant drops what is
 * cached instead: the authority may have brought the instant forward to its own time, and only the
 * log says to when.
 */
export function afterRevokeTenant(
  call: RevokeTenantCall,
  { revisions }: Pick<RevokeTenantReply, "revisions">,
): readonly OwnMutation[] {
  const { tenantId, clientId, createdBeforeMs, reason, initiatingEntity } = call;
  if (call.dryRun) return [];
  if (createdBeforeMs !== undefined) return [{ kind: "tenant-uncertain", tenantId, revisions }];
  return revisions.map((revision) => ({
    kind: "cutoff",
    event: {
      revision,
      eventId: "",
      kind: "revoked",
      trigger: undefined,
      target: { kind: "tenant", clientId, createdBeforeMs },
      cutoff: revision,
      tenantId,
      reason,
      initiatingEntity,
      revokedAtMs: undefined,
    },
  }));
}

function endedBecause(reason: SessionEnd["reason"]): SessionEnd {
  return { reason, atMs: undefined, initiatingEntity: "system", reasonUser: "" };
}
