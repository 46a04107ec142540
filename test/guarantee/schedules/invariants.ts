import type { RevocationEvent, SyncReply, WatchMessage } from "#client/base/event.ts";
import { compareRevisions, isSameRevision } from "#client/base/revision.ts";
import type { SessionSnapshot } from "#client/cache/entry-table.ts";
import type { LogChanges } from "#client/cache/log-follower.ts";

import type { CachingClient, ChangeEvent, TracedInstant } from "./caching-client.ts";
import { KEY_BOUND_MS, L_MS, PARTITIONS } from "./constants.ts";
import type { Primary } from "./primary.ts";
import type { SessionIdentity } from "./store-operations.ts";
import type { TokenTruth } from "./tokens.ts";

// Checks for the invariants in docs/internals/invariants.md. Each throws on a violation.

export interface SessionTruth extends SessionIdentity {
  readonly deadlineMs: number;
  /** The last one is the newest session token. */
  readonly tokens: TokenTruth[];
  /** When it ended on the surviving timeline. Undefined while it is live there. */
  endedAtMs: number | undefined;
  /** True if it has ended on any timeline. */
  hasEnded: boolean;
}

export interface PartitionTruth {
  primary: Primary;
  /** The last time that a replaced primary served a validation or a Sync. */
  staleAtMs: number;
}

interface Acceptance {
  readonly partition: PartitionTruth;
  readonly token: TokenTruth;
  readonly snapshot: SessionSnapshot;
  /** The caller's limit, if this is a stale result. */
  readonly staleMaxMs?: number;
}

/** Checks I1, I2, I12 and I17 for an accepted session, whether cached or not. */
export function checkAccepted(
  client: CachingClient,
  session: SessionTruth,
  acceptance: Acceptance,
): void {
  const { token, snapshot, partition, staleMaxMs = L_MS } = acceptance;
  const { sessionId, endedAtMs = Infinity, deadlineMs, tenantId } = session;
  const { trueMs } = client.now();
  const lateMs = trueMs - Math.max(Math.min(endedAtMs, token.endsAtMs), partition.staleAtMs);
  if (lateMs > staleMaxMs)
    throw new Error(`I1: ${token.tokenDigest} accepted ${lateMs} ms after its end`);
  const outdatedMs = trueMs - Math.max(changedAtMs(partition, snapshot), partition.staleAtMs);
  if (outdatedMs > staleMaxMs)
    throw new Error(`I17: ${sessionId} shown unchanged ${outdatedMs} ms after a logged change`);
  if (trueMs >= deadlineMs) throw new Error(`I12: ${sessionId} accepted after its deadline`);
  if (!client.options.tenants.includes(tenantId)) {
    throw new Error(`S-28: ${sessionId} of another tenant accepted`);
  }
  checkToken(acceptance, trueMs);
  if (client.options.isTiny) return;
  if (client.applied.some((event) => endsSession(event, snapshot))) {
    throw new Error(`I2: ${sessionId} accepted after its end was applied`);
  }
  if (client.ended.has(sessionId)) {
    throw new Error(`I2: ${sessionId} accepted after this client ended it`);
  }
}

/** When the surviving timeline logged the first change that a snapshot lacks; Infinity if never. */
export function changedAtMs({ primary }: PartitionTruth, snapshot: SessionSnapshot): number {
  const first = primary.committed.find(
    (event) =>
      changesSession(event, snapshot) &&
      compareRevisions(event.revision, snapshot.asOf) > 0 &&
      primary.has(event.eventId),
  );
  return first?.committedAtMs ?? Infinity;
}

/** Checks P-150 and P-151: a token gains nothing from the responses for other tokens. */
function checkToken({ token, snapshot, staleMaxMs = 0 }: Acceptance, trueMs: number): void {
  const { tokenDigest, tokenFamily } = token;
  if (trueMs >= token.expiresAtMs)
    throw new Error(`P-150: ${tokenDigest} accepted after its expiry`);
  if (trueMs - token.keyRemovedAtMs >= KEY_BOUND_MS + staleMaxMs)
    throw new Error(`P-150: ${tokenDigest} accepted long after its key was removed`);
  if (tokenFamily && !isSameRevision(tokenFamily, snapshot.tokenFamily))
    throw new Error(`P-150: ${tokenDigest} accepted for another token family`);
  if (!tokenFamily && !snapshot.superseded && isAfterRotation(token, snapshot))
    throw new Error(`P-151: ${tokenDigest} shown as current after its rotation`);
}

/** True if the snapshot certainly reflects a rotation that came after the token was issued. */
export function isAfterRotation({ rotations }: TokenTruth, { asOf }: SessionSnapshot): boolean {
  return rotations.some(
    ({ generation, sequence }) => generation === asOf.generation && sequence <= asOf.sequence,
  );
}

/** Checks that a cache hit or a stale result reflects the client's own updates (P-73). */
export function checkOwnChange(client: CachingClient, { session, asOf }: SessionSnapshot): void {
  const change = client.changes.get(session.sessionId);
  // A failover may have lost the change.
  if (change?.revision.generation !== asOf.generation) return;
  if (session.version < change.version) {
    throw new Error(`${session.sessionId} shown as it was before this client changed it`);
  }
}

/** Checks P-164: an entry from a signed session is no fresher than the client's latest Sync. */
export function checkSignedLease(client: CachingClient, limitMs: number): void {
  const sinceMs = client.now().trueMs - client.syncedAtMs;
  if (sinceMs > limitMs) throw new Error(`P-164: a signed session used ${sinceMs} ms after a Sync`);
}

/** Checks I11: an event ends only the sessions that it covers. */
export function checkRefused({ sessionId, hasEnded }: SessionTruth): void {
  if (!hasEnded) throw new Error(`I11: ${sessionId} refused, and nothing has ended it`);
}

/** Checks I3 for the cache's entries, and I4 for its leases. */
export function checkCache(client: CachingClient, partitions: readonly PartitionTruth[]): void {
  for (const { snapshot } of client.cache.entries()) {
    for (const event of client.applied) {
      const isLater = compareRevisions(event.revision, snapshot.asOf) > 0;
      if (isLater && affects(event, snapshot)) {
        throw new Error(
          `I3: ${snapshot.session.sessionId} is cached below an event that covers it`,
        );
      }
    }
    for (const change of client.subjectChanges) {
      if (changesSession(change, snapshot) && compareRevisions(change.revision, snapshot.asOf) > 0)
        throw new Error(`P-71: ${snapshot.session.sessionId} is cached below its subject's change`);
    }
  }
  checkCovered(client, partitions);
  for (const partition of PARTITIONS) {
    const { appliedRevision: applied, lease } = client.cache.partitions[partition] ?? {};
    const known = partitions[partition];
    if (applied === undefined || lease === undefined || known === undefined) continue;
    // The cache returns the instant unchanged, and only this check reads `trueMs`.
    const { trueMs } = lease.sentAt as TracedInstant;
    const missed = known.primary.committed.some(
      ({ revision, committedAtMs }) =>
        committedAtMs < trueMs &&
        compareRevisions(revision, applied) > 0 &&
        (revision.generation === applied.generation || trueMs > known.staleAtMs),
    );
    if (missed) throw new Error(`I4: partition ${partition} is fresh and misses an event`);
  }
}

/** Checks P-173: a Sync's past events reach no listener. */
export function checkReported({ events }: SyncReply, changes: LogChanges): void {
  if (changes.events.some((event) => !events.includes(event)))
    throw new Error("P-173: a past event was reported");
}

/** Checks P-173: the entries that a partition's floor covers have missed no applied revision. */
function checkCovered(client: CachingClient, partitions: readonly PartitionTruth[]): void {
  for (const { snapshot } of client.cache.entries()) {
    const { asOf, session } = snapshot;
    const state = client.cache.partitions[asOf.partition];
    const applied = state?.appliedRevision;
    if (applied === undefined || state?.covers(asOf) !== true) continue;
    const hasMissed = partitions[asOf.partition]?.primary.committed.some(
      (event) =>
        compareRevisions(event.revision, asOf) > 0 &&
        compareRevisions(event.revision, applied) <= 0 &&
        affects(event, snapshot),
    );
    if (hasMissed === true)
      throw new Error(`P-173: ${session.sessionId} is covered, and has missed an event`);
  }
}

/** Checks S-28: a client receives no event of another tenant. */
export function checkTenantIsolation(
  client: CachingClient,
  message: WatchMessage | SyncReply,
): void {
  if (!("events" in message)) return;
  const pastEvents = "past" in message ? (message.past?.events ?? []) : [];
  const foreign = [...message.events, ...pastEvents].find(
    ({ target, tenantId }) => target.kind !== "all" && !client.options.tenants.includes(tenantId),
  );
  if (foreign !== undefined)
    throw new Error(`S-28: received an event about ${foreign.tenantId}'s sessions`);
}

/** True if this event alone ends or changes the session. */
export function affects(event: RevocationEvent, snapshot: SessionSnapshot): boolean {
  return changesSession(event, snapshot) || endsSession(event, snapshot);
}

/** True if this is a CHANGED event for the session or its subject. */
function changesSession(event: ChangeEvent, { session, asOf }: SessionSnapshot): boolean {
  const { kind, target, tenantId, revision } = event;
  if (kind !== "changed" || revision.partition !== asOf.partition) return false;
  if (target.kind === "session") return target.sessionId === session.sessionId;
  return (
    target.kind === "subject" && target.subject === session.subject && tenantId === session.tenantId
  );
}

/** True if this event alone ends the session. */
export function endsSession(event: RevocationEvent, { session, issued }: SessionSnapshot): boolean {
  if (event.kind !== "revoked" || event.revision.partition !== issued.partition) return false;
  const { target, tenantId } = event;
  if (target.kind === "session") return target.sessionId === session.sessionId;
  if (target.kind !== "all" && tenantId !== session.tenantId) return false;
  const isOlder = compareRevisions(issued, event.cutoff ?? event.revision) < 0;
  switch (target.kind) {
    case "subject":
      return (
        target.subject === session.subject && !target.except.includes(session.sessionId) && isOlder
      );
    case "tenant":
      return target.createdBeforeMs === undefined
        ? isOlder
        : session.createdAtMs < target.createdBeforeMs;
    case "all":
      return isOlder;
  }
}
