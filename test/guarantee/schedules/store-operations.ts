import type { RevokeReply } from "#client/transport/transport.js";
import { encodeSessionData } from "#server/session/codec/session-codec.js";
import { DEFAULT_POLICY } from "#server/session/policy.js";
import type { Revision } from "#server/session/revision.js";
import type { CreateCommand } from "#server/store/commands/create-session.js";
import type { RevocationScope } from "#server/store/commands/revoke-sessions.js";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.js";
import { revokeScope, revokeSession } from "#server/store/memory/revoke-sessions.js";
import { updateSession } from "#server/store/memory/update-session.js";
import { Session } from "@coatcheck/proto";

import { CAUSE, LIFE_MS } from "./constants.js";

/*
 * The calls that change sessions, as the shipped store carries them out on one partition.
 */

/** The names of a session. */
export interface SessionName {
  readonly sessionId: string;
  readonly tenantId: string;
  readonly subject: string;
  readonly partition: number;
}

const REPLY = { achieved: "committed", effectiveWithinMs: 0 } as const;
const POLICY = {
  ...DEFAULT_POLICY,
  idleTimeoutMs: 0,
  absoluteTimeoutMs: LIFE_MS,
  maxSessionsPerSubject: 0,
};
const NO_DEVICE = { id: "", ipAddress: "", userAgent: "" };

/** The encoded facts of sessions. All schedules have the same few names, and encoding is dear. */
const FACTS = new Map<string, Buffer>();

/** The creation of a session. Its token is its id. */
export function creationOf({ sessionId, tenantId, subject }: SessionName): CreateCommand {
  const name = `${sessionId} ${tenantId} ${subject}`;
  const facts =
    FACTS.get(name) ?? encodeSessionData(Session.create({ sessionId, tenantId, subject }));
  FACTS.set(name, facts);
  return {
    sessionId,
    tenantId,
    subject,
    clientId: "",
    device: NO_DEVICE,
    policy: POLICY,
    authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
    data: facts,
    tokenDigest: sessionId,
    nonce: "",
    recoveryDigest: undefined,
    request: undefined,
    eventId: "",
  };
}

/** Ends a session of these tenants. */
export function revoke(
  data: MemoryPartition,
  { sessionId }: SessionName,
  given: { readonly tenantIds: readonly string[]; readonly eventId: string },
): RevokeReply {
  const result = revokeSession(data, {
    sessionId,
    presentedDigest: undefined,
    precondition: { tenantIds: given.tenantIds, subject: undefined },
    cause: CAUSE,
    request: undefined,
    eventId: given.eventId,
  });
  return {
    ...REPLY,
    found: "revision" in result,
    alreadyRevoked: result.kind === "already-revoked",
    revision: "revision" in result ? result.revision : undefined,
  };
}

/** Ends a scope's sessions; undefined where nothing was done. */
export function revokeMany(
  data: MemoryPartition,
  scope: RevocationScope,
  eventId: string,
): Revision | undefined {
  const { partition } = data;
  const result = revokeScope(data, { partition, scope, cause: CAUSE, request: undefined, eventId });
  return result.kind === "revoked" ? result.revision : undefined;
}

/** Changes a live session, announced or not; undefined where it has ended. */
export function change(
  data: MemoryPartition,
  { sessionId }: SessionName,
  given: {
    readonly tenantIds: readonly string[];
    readonly eventId: string;
    readonly isQuiet: boolean;
  },
): { readonly revision: Revision; readonly version: number } | undefined {
  const record = data.records.get(sessionId);
  if (record === undefined) return undefined;
  const result = updateSession(data, {
    sessionId,
    data: record.data,
    expectedVersion: record.version,
    invalidateCaches: !given.isQuiet,
    precondition: { tenantIds: given.tenantIds, subject: undefined },
    request: undefined,
    eventId: given.eventId,
  });
  return result.kind === "updated"
    ? { revision: result.revision, version: result.record.version }
    : undefined;
}
