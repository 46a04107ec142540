import type { RevocationEvent, SyncReply, WatchMessage } from "#client/base/event.js";
import { compareRevisions } from "#client/base/revision.js";
import type { SessionSnapshot } from "#client/cache/entry-table.js";

import type { CachingClient, TruthfulInstant } from "./caching-client.js";
import { L_MS, PARTITIONS } from "./constants.js";
import type { Primary } from "./primary.js";
import type { SessionName } from "./store-operations.js";

/*
 * The invariants of docs/internals/invariants.md, as a schedule is held to them.
 * Each throws if it is broken.
 */

/** A session as it truly is. */
export interface KnownSession extends SessionName {
  readonly deadlineMs: number;
  /** The time at which it ended on the history that survives; undefined while it lives. */
  endedAtMs: number | undefined;
  /** True if it has ended on any history. */
  hasEnded: boolean;
}

/** The truth about a partition. */
export interface KnownPartition {
  primary: Primary;
  /** The last time that a replaced primary was asked for a validation or a Sync. */
  staleAtMs: number;
}

/** Holds an acceptance to I1, I2 and I12, whatever it rests on. */
export function checkAccepted(
  client: CachingClient,
  session: KnownSession,
  { facts, staleAtMs }: { readonly facts: SessionSnapshot; readonly staleAtMs: number },
): void {
  const { sessionId, endedAtMs, deadlineMs, tenantId } = session;
  const { trueMs } = client.now();
  const lateMs = endedAtMs === undefined ? 0 : trueMs - Math.max(endedAtMs, staleAtMs);
  if (lateMs > L_MS) throw new Error(`I1: ${sessionId} accepted ${lateMs} ms after its end`);
  if (trueMs >= deadlineMs) throw new Error(`I12: ${sessionId} accepted after its deadline`);
  if (!client.options.tenants.includes(tenantId)) {
    throw new Error(`S-28: ${sessionId} of another tenant accepted`);
  }
  if (client.options.isTiny) return;
  if (client.applied.some((event) => ends(event, facts))) {
    throw new Error(`I2: ${sessionId} accepted after its end was applied`);
  }
  if (client.ended.has(sessionId)) {
    throw new Error(`I2: ${sessionId} accepted after this client ended it`);
  }
}

/** Holds what memory shows to the client's own changes: it sees them at once (P-73). */
export function checkOwnChange(client: CachingClient, { session, asOf }: SessionSnapshot): void {
  const change = client.changes.get(session.sessionId);
  // A failover may have lost the change.
  if (change?.revision.generation !== asOf.generation) return;
  if (session.version < change.version) {
    throw new Error(`${session.sessionId} shown as it was before this client changed it`);
  }
}

/** Holds a refusal to I11: an event ends what it covers and nothing else. */
export function checkRefused({ sessionId, hasEnded }: KnownSession): void {
  if (!hasEnded) throw new Error(`I11: ${sessionId} refused, and nothing has ended it`);
}

/** Holds what a client keeps to I3, and its leases to I4. */
export function checkCache(client: CachingClient, partitions: readonly KnownPartition[]): void {
  for (const { snapshot: facts } of client.cache.entries()) {
    for (const event of client.applied) {
      const isLater = compareRevisions(event.revision, facts.asOf) > 0;
      if (isLater && concerns(event, facts)) {
        throw new Error(`I3: ${facts.session.sessionId} is kept below an event that covers it`);
      }
    }
  }
  for (const partition of PARTITIONS) {
    const { applied, lease } = client.cache.partitions[partition] ?? {};
    const known = partitions[partition];
    if (applied === undefined || lease === undefined || known === undefined) continue;
    // The checks alone read it: the cache hands it back as it was given.
    const { trueMs } = lease.sentAt as TruthfulInstant;
    const missed = known.primary.committed.some(
      ({ revision, committedAtMs }) =>
        committedAtMs < trueMs &&
        compareRevisions(revision, applied) > 0 &&
        (revision.generation === applied.generation || trueMs > known.staleAtMs),
    );
    if (missed) throw new Error(`I4: partition ${partition} is fresh and misses an event`);
  }
}

/** Holds what a client is told to S-28: nothing of a tenant that is not its own. */
export function checkTold(client: CachingClient, message: WatchMessage | SyncReply): void {
  if (!("events" in message)) return;
  const foreign = message.events.find(
    ({ target, tenantId }) => target.kind !== "all" && !client.options.tenants.includes(tenantId),
  );
  if (foreign !== undefined) throw new Error(`S-28: told of ${foreign.tenantId}'s sessions`);
}

/** True if an event, taken by itself, ended the session that an answer describes, or changed it. */
export function concerns(event: RevocationEvent, facts: SessionSnapshot): boolean {
  const { kind, target } = event;
  const isChange =
    kind === "changed" && target.kind === "session" && target.sessionId === facts.session.sessionId;
  return isChange || ends(event, facts);
}

/** True if an event, taken by itself, ended the session that an answer describes. */
export function ends(event: RevocationEvent, { session, issued }: SessionSnapshot): boolean {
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
