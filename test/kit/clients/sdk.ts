import {
  createSessionClient,
  type SessionClient,
  type SessionClientOptions,
  type TenantSessions,
} from "@coatcheck/client";

import { eventually } from "../time/eventually.js";

/** An SDK client for tests: tenant "acme", plaintext. */
export function createTestClient(
  target: string,
  options: Partial<SessionClientOptions> = {},
): SessionClient {
  return createSessionClient({
    target,
    ...(options.tenantIds === undefined && { tenantId: "acme" }),
    clientName: "test",
    credentials: "plaintext",
    ...options,
  });
}

/** Validates until the answer comes from memory, which is when it was kept. */
export async function warmCache(service: TenantSessions, token: string): Promise<void> {
  await eventually(async () => {
    const answer = await service.validate(token);
    return answer.kind === "valid" && answer.source === "cache";
  });
}

/**
 * Polls memory alone until it no longer accepts the token, and returns how many ms after `sinceMs`
 * it last did. That is from before the look, so where the process stood still, the time is too
 * short and never too long. A peek never asks the authority.
 */
export async function msUntilDropped(
  service: TenantSessions,
  token: string,
  sinceMs: number,
): Promise<number> {
  let acceptedAtMs = sinceMs;
  await eventually(
    () => {
      const lookedAtMs = performance.now();
      if (service.peek(token)?.kind !== "valid") return true;
      acceptedAtMs = lookedAtMs;
      return false;
    },
    { intervalMs: 1 },
  );
  return acceptedAtMs - sinceMs;
}

/** A one-word summary of an answer, for assertions that read well. */
export async function validationOutcome(service: TenantSessions, token: string): Promise<string> {
  const answer = await service.validate(token);
  return answer.kind === "invalid" ? answer.outcome : answer.kind;
}
