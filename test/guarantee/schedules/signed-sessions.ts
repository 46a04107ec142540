import { isSameRevision } from "#client/base/revision.ts";
import type { OpenedSession } from "#client/cache/signed-entry.ts";
import { fromValidateResponse } from "#client/transport/session-messages.ts";
import { encodeValidateReply } from "#server/rpc/wire/validate-reply.ts";
import type { ValidateReply } from "#server/store/commands/validate-session.ts";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";
import { ValidateSessionResponse } from "@coatcheck/proto";

import type { CachingClient } from "./caching-client.ts";
import type { Feature } from "./features.ts";
import type { SessionTruth } from "./invariants.ts";
import { validate } from "./store-operations.ts";
import type { TokenTruth } from "./tokens.ts";

/** A signed session as its receiver has opened it. The schedules skip the cryptography. */
export interface SignedCopy {
  readonly session: SessionTruth;
  readonly token: TokenTruth;
  readonly opened: OpenedSession;
}

/**
 * Signs a session for each of its valid delegation tokens, with the content that `SessionSigner`
 * builds. A removed key still signs, as it would after a leak. With `updated`, the content is that
 * result of an update instead (P-175).
 */
export function sign(
  data: MemoryPartition,
  session: SessionTruth,
  { nowMs, updated }: { readonly nowMs: number; readonly updated?: ValidateReply | undefined },
): SignedCopy[] {
  return session.tokens.flatMap((token) => {
    if (token.tokenFamily === undefined || token.expiresAtMs <= nowMs) return [];
    if (updated && !isSameRevision(updated.tokenFamily, token.tokenFamily)) return [];
    const result = updated ?? validate(data, token, session.tenantId);
    if (result.record === undefined) return [];
    const storeTimeMs = Math.floor(result.record.nowMs);
    // Tokens expire on the slowest clock, which shows the true time.
    const verified = { validForMs: Math.max(0, token.expiresAtMs - storeTimeMs), key: token.key };
    const bytes = encodeValidateReply(
      { ...result, graceLeftMs: undefined },
      { maxStalenessMs: 0, cacheable: true, verified },
    );
    const response = ValidateSessionResponse.decode(bytes);
    const reply = fromValidateResponse(response, { followed: undefined });
    return [{ session, token, opened: { reply, storeTimeMs } }];
  });
}

/**
 * Offers a signed session to a client's cache. Of the checks in `SignedSessionReader` it makes only
 * the tenant's, so the cache must be safe without the others.
 */
export function replay(client: CachingClient, copy: SignedCopy, seen: Set<Feature>): void {
  const { session, token, opened } = copy;
  if (!client.options.tenants.includes(session.tenantId)) return;
  const lookup = { sessionId: session.sessionId, digest: token.tokenDigest };
  const result = client.cache.cacheSigned(lookup, opened, client.now());
  if (result === "malformed") throw new Error(`P-160: ${token.tokenDigest} has unusable content`);
  if (typeof result !== "string") {
    if (client.isRestarted) seen.add("a signed session used after a client's restart");
    if (client.earlierCopies.includes(copy))
      seen.add("a signed session from before a client's start used");
    return;
  }
  if (result === "no-lease") return;
  if (session.hasEnded) seen.add("a signed session ignored after its session's end");
  if (result === "expired") seen.add("a signed session ignored as expired");
  if (result === "below-floor") seen.add("a signed session ignored below the floor");
  if (result === "marked") seen.add("a signed session ignored below a mark");
  if (result === "own-mutation") seen.add("a signed session ignored after an own mutation");
}
