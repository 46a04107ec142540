import {
  createSessionClient,
  type SessionClient,
  type SessionClientOptions,
  type TenantSessions,
  type ValidateOptions,
} from "@coatcheck/client";

import { LONG_TIMING } from "../deployment/timing.ts";
import { sdkRandomness } from "../random/sdk-randomness.ts";
import { eventually } from "../time/eventually.ts";

/** An SDK client for tests: tenant "acme", plaintext, a long deadline, seeded jitter. */
export function createTestClient(
  target: string,
  options: Partial<SessionClientOptions> = {},
): SessionClient {
  return createSessionClient({
    target,
    ...(options.tenantIds === undefined && { tenantId: "acme" }),
    clientName: "test",
    credentials: "plaintext",
    randomness: sdkRandomness(),
    ...LONG_TIMING.client,
    ...options,
  });
}

/** Validates the token until the result is a cache hit. */
export async function warmCache(
  service: TenantSessions,
  token: string,
  options?: ValidateOptions,
): Promise<void> {
  await eventually(async () => {
    const result = await service.validate(token, options);
    return result.kind === "valid" && result.source === "cache";
  });
}

/**
 * Polls the cache until it stops accepting the token, and returns the time of the last acceptance,
 * in ms after `sinceMs`. The clock is read before each poll, so a process stall can only shorten
 * the result. `peek` never calls the authority.
 */
export async function msUntilDropped(
  service: TenantSessions,
  token: string,
  sinceMs: number,
): Promise<number> {
  let acceptedAtMs = sinceMs;
  await eventually(
    () => {
      const polledAtMs = performance.now();
      if (service.peek(token)?.kind !== "valid") return true;
      acceptedAtMs = polledAtMs;
      return false;
    },
    { intervalMs: 1 },
  );
  return acceptedAtMs - sinceMs;
}

/** Validates the token, and returns the result's kind, or its outcome if the token is invalid. */
export async function validationOutcome(
  service: TenantSessions,
  token: string,
  options?: ValidateOptions,
): Promise<string> {
  const result = await service.validate(token, options);
  return result.kind === "invalid" ? result.outcome : result.kind;
}
