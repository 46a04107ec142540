import type { RevokeReply } from "#client/transport/transport.ts";
import { DEFAULT_POLICY } from "#server/session/policy.ts";
import type { Revision } from "#server/session/revision.ts";
import { STRICT_LIMIT } from "#server/session/shipped-policies.ts";
import { encodeSessionData } from "#server/store/codec/session-codec.ts";
import type { CreateCommand } from "#server/store/commands/create-session.ts";
import type { RevocationScope } from "#server/store/commands/revoke-sessions.ts";
import type { RotateCommand } from "#server/store/commands/rotate-session.ts";
import type { AnnounceCommand, UpdateResult } from "#server/store/commands/update-session.ts";
import type { ValidateCommand, ValidateReply } from "#server/store/commands/validate-session.ts";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";
import { revokeScope, revokeSession } from "#server/store/memory/revoke-sessions.ts";
import { rotateSession } from "#server/store/memory/rotate-session.ts";
import { announceChange, updateSession } from "#server/store/memory/update-session.ts";
import { validateSession } from "#server/store/memory/validate-session.ts";
import { Session } from "@coatcheck/proto";

import { CAUSE, SESSION_LIFETIME_MS } from "./constants.ts";

/*
 * Runs the real memory store's mutations on one partition.
 */

export interface SessionIdentity {
  readonly sessionId: string;
  readonly tenantId: string;
  readonly subject: string;
  readonly partition: number;
}

const REPLY = { achieved: "committed", effectiveWithinMs: 0 } as const;
const POLICY = {
  ...DEFAULT_POLICY,
  ...STRICT_LIMIT,
  idleTimeoutMs: 0,
  rotationGraceMs: 2_000,
  maxSessionsPerSubject: 0,
};
const NO_DEVICE = { id: "", ipAddress: "", userAgent: "" };

/**
 * Caches encoded session data, because encoding is expensive and all schedules use the same ids.
 */
const SESSION_DATA = new Map<string, Buffer>();

/** The session's id also serves as its first token's digest. */
export function createCommand(
  { sessionId, tenantId, subject }: SessionIdentity,
  absoluteTimeoutMs = SESSION_LIFETIME_MS,
): CreateCommand {
  const name = `${sessionId} ${tenantId} ${subject}`;
  const encoded =
    SESSION_DATA.get(name) ?? encodeSessionData(Session.create({ sessionId, tenantId, subject }));
  SESSION_DATA.set(name, encoded);
  return {
    sessionId,
    tenantId,
    subject,
    clientId: "",
    device: NO_DEVICE,
    policy: { ...POLICY, absoluteTimeoutMs },
    authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
    data: encoded,
    tokenDigest: sessionId,
    nonce: "",
    recoveryDigest: undefined,
    request: undefined,
    eventId: "",
  };
}

export function validate(
  data: MemoryPartition,
  {
    sessionId,
    tokenDigest,
    tokenFamily,
  }: Pick<ValidateCommand, "sessionId" | "tokenDigest" | "tokenFamily">,
  tenantId: string,
): ValidateReply {
  return validateSession(data, {
    sessionId,
    tokenDigest,
    tokenFamily,
    tenantId,
    touch: false,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: undefined,
  });
}

/** Rotates the current token to one whose digest is `eventId`. Returns undefined if refused. */
export function rotate(
  data: MemoryPartition,
  command: Pick<RotateCommand, "sessionId" | "trigger" | "eventId">,
): Revision | undefined {
  const result = rotateSession(data, {
    ...command,
    presentedDigest: data.records.get(command.sessionId)?.tokens.current ?? "",
    successorDigest: command.eventId,
    nonce: "",
    recoveryDigest: undefined,
    dataUpdate: undefined,
    request: undefined,
  });
  return result.kind === "rotated" ? result.revision : undefined;
}

export function revoke(
  data: MemoryPartition,
  { sessionId }: SessionIdentity,
  options: { readonly tenantIds: readonly string[]; readonly eventId: string },
): RevokeReply {
  const result = revokeSession(data, {
    sessionId,
    presentedDigest: undefined,
    precondition: { tenantIds: options.tenantIds, subject: undefined },
    cause: CAUSE,
    request: undefined,
    eventId: options.eventId,
  });
  return {
    ...REPLY,
    found: "revision" in result,
    alreadyRevoked: result.kind === "already-revoked",
    revision: "revision" in result ? result.revision : undefined,
  };
}

/** Returns undefined if the revocation had no effect. */
export function revokeGroup(
  data: MemoryPartition,
  scope: RevocationScope,
  eventId: string,
): Revision | undefined {
  const { partition } = data;
  const result = revokeScope(data, { partition, scope, cause: CAUSE, request: undefined, eventId });
  return result.kind === "revoked" ? result.revision : undefined;
}

/** Logs the CHANGED event of a whole subject, and returns its revision. */
export function announce(
  data: MemoryPartition,
  command: Pick<AnnounceCommand, "tenantId" | "subject" | "eventId">,
): Revision | undefined {
  const result = announceChange(data, command);
  return result.kind === "announced" ? result.revision : undefined;
}

/** Updates a session, with an event unless `isQuiet`. Returns undefined if it has ended. */
export function change(
  data: MemoryPartition,
  { sessionId }: SessionIdentity,
  options: {
    readonly tenantIds: readonly string[];
    readonly eventId: string;
    readonly isQuiet: boolean;
    readonly tokenDigest?: string | undefined;
  },
): Extract<UpdateResult, { kind: "updated" }> | undefined {
  const record = data.records.get(sessionId);
  if (record === undefined) return undefined;
  const result = updateSession(data, {
    sessionId,
    data: record.data,
    expectedVersion: record.version,
    invalidateCaches: !options.isQuiet,
    precondition: { tenantIds: options.tenantIds, subject: undefined },
    request: undefined,
    eventId: options.eventId,
    tokenDigest: options.tokenDigest,
  });
  return result.kind === "updated" ? result : undefined;
}
