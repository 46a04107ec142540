import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";

import type { SessionClient, SessionClientOptions, Validation } from "@coatcheck/client";

import { createTestClient } from "../../test/kit/clients/sdk.ts";
import { runConcurrently } from "../runner/concurrency.ts";
import { type SeededSession, TENANT } from "../runner/seed.ts";
import type { Variables } from "./setup.ts";

/**
 * The largest allowed L, so that a stall cannot end a lease in scenarios that do not measure Syncs.
 */
export const MAX_STALENESS_ENV = { COATCHECK_MAX_STALENESS: "60000" };

/** Opens a client with long timeouts for a busy machine, and waits until it can use its cache. */
export async function openSdk(
  address: string,
  options: Partial<SessionClientOptions> = {},
): Promise<SessionClient> {
  const sdk = createTestClient(address, { tenantId: TENANT, deadlineMs: 30_000, ...options });
  await sdk.ready();
  return sdk;
}

/** Opens a client like `openSdk`, as a caller of `startSetup`. */
export async function openCaller(
  variables: Variables,
  options: Partial<SessionClientOptions> = {},
): Promise<SessionClient> {
  const {
    COATCHECK_TARGET: target = "",
    COATCHECK_CA: rootCertificatesFile = "",
    COATCHECK_CERT: certificateChainFile = "",
    COATCHECK_CERT_KEY: privateKeyFile = "",
  } = variables;
  const credentials = { rootCertificatesFile, certificateChainFile, privateKeyFile };
  return await openSdk(target, { credentials, tenantId: "acme", ...options });
}

/** True if the result is "valid" and belongs to the given session. */
export function accepts(result: Validation | undefined, { subject }: SeededSession): boolean {
  return result?.kind === "valid" && result.session.subject === subject;
}

/** Loads sessions into a client's cache. Throws unless all of them are then cached. */
export async function fillCache(
  sdk: SessionClient,
  sessions: readonly SeededSession[],
): Promise<void> {
  await runConcurrently({ count: sessions.length, width: 256 }, (i) =>
    sdk.validate(sessions[i]?.token),
  );
  const missing = sessions.filter((session) => !accepts(sdk.peek(session.token), session));
  assert(missing.length === 0, `${missing.length} of ${sessions.length} sessions were not cached`);
}

/** Repeats a pass for `ms`, yielding in between for background work. Throws after a cache miss. */
export async function repeatCached(
  sdk: SessionClient,
  pass: () => Promise<void> | void,
  ms: number,
): Promise<{ readonly passes: number; readonly seconds: number }> {
  const { misses } = sdk.status().counters;
  const startMs = performance.now();
  let passes = 0;
  for (; performance.now() - startMs < ms; passes += 1) {
    await pass();
    await nextTurn();
  }
  const seconds = (performance.now() - startMs) / 1000;
  assert(
    sdk.status().counters.misses === misses,
    "The SDK had a cache miss, but every lookup should be a hit",
  );
  return { passes, seconds };
}
