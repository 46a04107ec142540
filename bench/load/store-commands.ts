import { createHash, randomBytes } from "node:crypto";

import { subjectPartition } from "#server/session/partition.ts";
import { DEFAULT_POLICY } from "#server/session/policy.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { SessionStore } from "#server/store/session-store.ts";

const TENANT = "bench";

export interface SessionRef {
  readonly sessionId: string;
  readonly tokenDigest: string;
  readonly subject: string;
}

/** Makes a session of a subject that has no other. */
export function makeSession(index: number): SessionRef {
  const subject = `subject-${index}`;
  return {
    subject,
    sessionId: mintSessionId(subjectPartition(TENANT, subject)),
    tokenDigest: createTokenDigest(),
  };
}

export function createTokenDigest(): string {
  return createHash("sha256").update(randomBytes(16)).digest("hex");
}

/** The command that creates the session, with 200 bytes of session data. */
export function createCommand(session: SessionRef): Parameters<SessionStore["create"]>[0] {
  return {
    ...session,
    tenantId: TENANT,
    clientId: "web",
    device: { id: "laptop", ipAddress: "192.0.2.7", userAgent: "Firefox" },
    authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
    data: randomBytes(200),
    nonce: "",
    recoveryDigest: undefined,
    request: undefined,
    eventId: session.sessionId,
    policy: DEFAULT_POLICY,
  };
}

/** The command that validates the session without recording activity. */
export function validateCommand(session: SessionRef): Parameters<SessionStore["validate"]>[0] {
  return {
    ...session,
    tenantId: TENANT,
    touch: false,
    audienceClientIds: [],
    binding: undefined,
    requirements: undefined,
    minRevision: undefined,
  };
}

/** The command that revokes the session, as an operator does. */
export function revokeCommand({ sessionId }: SessionRef): Parameters<SessionStore["revoke"]>[0] {
  return {
    sessionId,
    presentedDigest: undefined,
    cause: { reason: "admin", initiatingEntity: "admin", reasonAdmin: "", reasonUser: "" },
    request: undefined,
    eventId: `revoke-${sessionId}`,
  };
}
