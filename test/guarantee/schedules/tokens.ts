import { isSameRevision, type Revision } from "#client/base/revision.ts";
import type { MemoryRecord } from "#server/store/memory/partition/memory-record.ts";

import { L_MS, LONG_LIFETIME_MS } from "./constants.ts";

/** The ground truth about a session token or a delegation token. Infinity means never. */
export interface TokenTruth {
  readonly sessionId: string;
  readonly tokenDigest: string;
  /** Only a delegation token names a family, expires and has a key. */
  readonly tokenFamily?: Revision;
  readonly expiresAtMs: number;
  readonly key: string;
  keyRemovedAtMs: number;
  /** When a rotation, or the loss of one, ends the token on the surviving timeline. */
  endsAtMs: number;
  /** The session's rotations since the token was issued, on any timeline. */
  readonly rotations: Revision[];
}

/** Returns a brief and a long delegation token, and then the record's current session token. */
export function issueTokens(
  record: MemoryRecord | undefined,
  nowMs: number,
  key: string,
): TokenTruth[] {
  if (record === undefined) return [];
  const { sessionId, tokenFamily, tokens } = record;
  const common = { sessionId, key, keyRemovedAtMs: Infinity, endsAtMs: Infinity };
  return [
    ...[L_MS, LONG_LIFETIME_MS].map((lifetimeMs) => ({
      ...common,
      tokenDigest: `${tokens.current} delegated for ${lifetimeMs} ms`,
      tokenFamily,
      expiresAtMs: nowMs + lifetimeMs,
      rotations: [],
    })),
    { ...common, tokenDigest: tokens.current, expiresAtMs: Infinity, rotations: [] },
  ];
}

/** Returns a token's `endsAtMs`, given its session's record on the surviving timeline. */
export function endOf(
  token: TokenTruth,
  record: MemoryRecord | undefined,
  { nowMs, aheadMs }: { readonly nowMs: number; readonly aheadMs: number },
): number {
  const { tokenDigest, tokenFamily } = token;
  const { current, previous } = record?.tokens ?? {};
  if (tokenFamily ? isSameRevision(tokenFamily, record?.tokenFamily) : tokenDigest === current)
    return Infinity;
  if (previous?.digest === tokenDigest && previous.graceEndsAtMs - aheadMs > nowMs)
    return previous.graceEndsAtMs - aheadMs;
  return Math.min(token.endsAtMs, nowMs);
}
