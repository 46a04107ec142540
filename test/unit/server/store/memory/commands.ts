import { DEFAULT_POLICY } from "#server/session/policy.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { CreateCommand } from "#server/store/commands/create-session.ts";

export const PARTITION = 5;

export const CAUSE = {
  reason: "admin",
  initiatingEntity: "admin",
  reasonAdmin: "",
  reasonUser: "",
} as const;

export function createCommand(overrides: Partial<CreateCommand> = {}): CreateCommand {
  return {
    sessionId: mintSessionId(PARTITION),
    tenantId: "acme",
    subject: "",
    clientId: "web",
    device: { id: "", ipAddress: "", userAgent: "" },
    policy: DEFAULT_POLICY,
    authentication: { aal: 0, amr: [], authenticationAgeMs: undefined },
    data: Buffer.from("facts"),
    tokenDigest: "d".repeat(64),
    nonce: "00",
    recoveryDigest: undefined,
    request: undefined,
    eventId: "event",
    ...overrides,
  };
}
