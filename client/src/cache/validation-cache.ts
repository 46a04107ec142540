/**
 * The cache that enforces the guarantee: it never accepts a session later than L (the staleness
 * bound) after the session's revocation committed, whatever happens to networks, streams,
 * processes, event loops or wall clocks.
 *
 * It is a deterministic state machine. It does no I/O, reads no clock and sets no timer; callers
 * pass in messages and the current time. `test/unit/client/cache/guarantee.property.test.ts` runs two
 * caches against two authority instances under thousands of adversarial schedules.
 *
 * The design has three principles, which `docs/protocol/cache.md` specifies rule by rule.
 *
 * 1. A message's arrival time says nothing about its age. After a two-second network stall,
 * messages arrive two seconds old but look new. Stream messages therefore never renew a lease. A
 * Sync renews a partition's lease, and a validation response has a lease of its own. Both count
 * from when the request was *sent*, because the authority read its log after that time. Any delay
 * in the network, a socket buffer or a blocked event loop then shortens the lease without having to
 * be measured.
 *
 * 2. A partition's lease covers only the entries that have missed no event. A Sync proves that all
 * events up to its send time have been applied, so the entries that survived them are still valid.
 * An entry from before a reset may have missed events and can use only its own lease. A reset
 * therefore takes O(1), and entries are revalidated one by one instead of all at once.
 *
 * 3. A revocation event can overtake a "valid" response for the same session. Tombstones, marks and
 * cutoffs keep such a response out of the cache. Their number is bounded, and evicting one raises
 * the partition's floor: a response computed before the floor is returned to its caller but not
 * cached.
 */
import type { SyncReply, WatchMessage } from "../base/event.js";
import { ageMs, type Instant } from "../base/instant.js";
import { compareRevisions, partitionOf, type Revision } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import { type CacheEntry, EntryTable } from "./entry-table.js";
import { EventApplier, type LateAccepts } from "./event-applier.js";
import { Denials, findFillRefusal } from "./fill-check.js";
import { KnownRevocations } from "./known-revocations.js";
import { LogFollower, type Changes, type PendingSync, type SyncResult } from "./log-follower.js";
import { MutationApplier, type OwnMutation } from "./mutation-applier.js";
import { MutationOrder } from "./mutation-order.js";
import { type Lease, leaseHolds, type PartitionState } from "./partition-state.js";
import {
  type FillRefusal,
  isBehind,
  isBelow,
  type LookupResult,
  type PendingValidation,
  snapshotOf,
  type TokenLookup,
  type Verdict,
} from "./verdict.js";

/**
 * The maximum age of a response that grants no lease, in ms. It equals the default staleness bound.
 */
const UNCACHED_RESPONSE_AGE_MAX_MS = 3_000;

/** The cache's limits. Each `…Max` field is a number of records. */
export interface CacheLimits {
  readonly entriesMax: number;
  readonly tombstonesMax: number;
  readonly marksMax: number;
  readonly cutoffsMax: number;
  /** The number of sessions for which this client's latest mutation is remembered. */
  readonly ownMutationsMax: number;
  /** The longest lease, in ms, whatever the authority grants. */
  readonly maxStalenessMs: number;
}

/** The validation cache. The comment at the top of this file explains its design. */
export class ValidationCache {
  readonly #limits: CacheLimits;
  readonly #entries: EntryTable;
  readonly #revocations: KnownRevocations;
  readonly #applier: EventApplier;
  readonly #order: MutationOrder;
  readonly #mutations: MutationApplier;
  readonly #denials = new Denials();
  #log: LogFollower;
  /** Responses to requests from before the last `clear` are discarded. */
  #clearCount = 0;
  #lastContactAt: Instant | undefined;

  constructor(limits: CacheLimits) {
    this.#limits = limits;
    this.#entries = new EntryTable(limits.entriesMax);
    const raiseFloor = (revision: Revision): void => {
      this.#log.partition(revision.partition).raiseFloor(revision);
    };
    this.#revocations = new KnownRevocations(limits, raiseFloor);
    this.#applier = new EventApplier(this.#entries, this.#revocations, raiseFloor);
    this.#order = new MutationOrder(limits.ownMutationsMax);
    this.#mutations = new MutationApplier({
      entries: this.#entries,
      revocations: this.#revocations,
      events: this.#applier,
      order: this.#order,
      raiseFloor,
    });
    this.#log = this.#createLogFollower();
  }

  get size(): number {
    return this.#entries.size;
  }

  get tombstoneCount(): number {
    return this.#revocations.tombstoneCount;
  }

  get lateAccepts(): LateAccepts {
    return this.#applier.lateAccepts;
  }

  get partitions(): readonly PartitionState[] {
    return this.#log.partitions;
  }

  /** When the last stream message or Sync response arrived. It is for monitoring only. */
  get lastContactAt(): Instant | undefined {
    return this.#lastContactAt;
  }

  entries(): IterableIterator<CacheEntry> {
    return this.#entries.values();
  }

  /**
   * Finds a token's entry by digest, with rare misses. Only `lookup` and `lookupStale` check whether it may
   * be used.
   */
  findByDigest(digest: string): CacheEntry | undefined {
    return this.#entries.findByDigest(digest);
  }

  /**
   * Returns the client's log position: the last applied revision of each partition that has one.
   */
  position(): readonly Revision[] {
    return this.#log.position();
  }

  /** True if every partition's lease holds at `now`. */
  isFresh(now: Instant): boolean {
    return this.#log.isFresh(now);
  }

  /** Looks up a token at `now`, and returns a hit, a denial or a miss. */
  lookup(token: TokenLookup, now: Instant): LookupResult {
    const denial = this.#denialOf(token.sessionId);
    if (denial !== undefined) return denial;
    const entry = this.#entryOf(token, now);
    if (entry === undefined) return { kind: "miss" };
    const state = this.#log.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !meetsMinRevision(entry, state, minRevision))
      return { kind: "miss" };
    const lease = leaseOf(entry, state, now);
    if (!leaseHolds(lease, now)) return { kind: "miss" };
    this.#recordHit(entry, now);
    return { kind: "hit", entry, ageMs: ageMs(lease.sentAt, now), grantedMs: lease.grantedMs };
  }

  /**
   * Finds a token's entry even if its lease has expired, for callers that accept stale results
   * (S-22). It never returns a session that is known to have ended, or an entry older than
   * `minRevision`.
   */
  lookupStale(
    token: TokenLookup & { readonly staleMaxMs: number },
    now: Instant,
  ): { readonly entry: CacheEntry; readonly ageMs: number } | undefined {
    if (this.#denialOf(token.sessionId) !== undefined) return undefined;
    const entry = this.#entryOf(token, now);
    if (entry === undefined) return undefined;
    const state = this.#log.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !meetsMinRevision(entry, state, minRevision)) return undefined;
    const age = ageMs(leaseOf(entry, state, now).sentAt, now);
    if (age > token.staleMaxMs) return undefined;
    this.#recordHit(entry, now);
    return { entry, ageMs: age };
  }

  /** Returns the tenant in a session's tombstone; an empty string if there is none. */
  tombstoneTenant(sessionId: string): string {
    return this.#revocations.tombstoneOf(sessionId)?.tenantId ?? "";
  }

  /** Starts a validation that is sent at `now`. */
  beginValidation(sessionId: string, now: Instant): PendingValidation {
    const { applied, floor } = this.#log.partition(partitionOf(sessionId));
    return {
      sessionId,
      sentAt: now,
      sendOrder: this.#order.nextTick(),
      appliedRevisionAtSend: applied,
      minRevisionAtSend: floor,
      clearCount: this.#clearCount,
    };
  }

  /** True if a new caller may share the response to this request in flight. */
  isJoinable(request: PendingValidation): boolean {
    const { sessionId, sendOrder, clearCount, appliedRevisionAtSend, minRevisionAtSend } = request;
    if (clearCount !== this.#clearCount || !this.#order.isAfterMutations(sessionId, sendOrder))
      return false;
    // The response may miss a change that arrived after the request was sent (I10). A change to a
    // group of sessions raises the floor, and a change to one session sets its mark.
    const { floor } = this.#log.partition(partitionOf(sessionId));
    if (
      floor !== undefined &&
      (minRevisionAtSend === undefined || isBelow(minRevisionAtSend, floor))
    ) {
      return false;
    }
    const lastChangeRevision = this.#revocations.markOf(sessionId);
    return (
      lastChangeRevision === undefined ||
      (appliedRevisionAtSend !== undefined && !isBelow(appliedRevisionAtSend, lastChangeRevision))
    );
  }

  /**
   * Decides at `now` whether to accept, deny or discard a response. It does not change the cache.
   */
  checkResponse(request: PendingValidation, reply: ValidationReply, now: Instant): Verdict {
    const age = ageMs(request.sentAt, now);
    if (age > this.#maxResponseAgeMs(reply)) return { kind: "discard", cause: "too-old" };
    if (request.clearCount !== this.#clearCount || isBehind(request, reply)) {
      return { kind: "discard", cause: "behind" };
    }
    if (reply.outcome !== "valid") {
      return { kind: "deny", outcome: reply.outcome, ended: reply.ended };
    }
    const snapshot = snapshotOf(reply);
    if (snapshot?.session.sessionId !== request.sessionId) {
      return { kind: "discard", cause: "unusable" };
    }
    const denial = this.#denialOf(request.sessionId);
    if (denial !== undefined) return { ...denial, kind: "deny" };
    const ended = this.#revocations.cutoffEndOf(snapshot.session, snapshot.issued);
    if (ended !== undefined) return { kind: "deny", outcome: "revoked", ended };
    if (age >= snapshot.validForMs) return { kind: "discard", cause: "too-old" };
    return {
      kind: "accept",
      snapshot,
      ageMs: age,
      grantedMs: this.#grantedMs(reply.maxStalenessMs),
    };
  }

  /**
   * Caches a response if that is safe. Call it once per request. Returns the reason if an accepted
   * response was not cached, and undefined otherwise.
   */
  fill(
    request: PendingValidation,
    response: { readonly digest: string; readonly reply: ValidationReply },
    now: Instant,
  ): FillRefusal | undefined {
    const { digest, reply } = response;
    const verdict = this.checkResponse(request, reply, now);
    if (verdict.kind === "deny") {
      if (this.#entries.get(request.sessionId)?.digest === digest) this.drop(request.sessionId);
      this.#denials.record(digest, reply.asOf, request.sendOrder);
    }
    if (verdict.kind !== "accept") return undefined;
    const { snapshot } = verdict;
    const refusal = findFillRefusal(
      { request, snapshot, reply },
      {
        state: this.#log.partition(snapshot.asOf.partition),
        entries: this.#entries,
        revocations: this.#revocations,
        order: this.#order,
        denial: this.#denials.get(digest),
      },
    );
    if (refusal !== undefined) return refusal;
    this.#entries.put({
      digest,
      snapshot,
      sentAt: request.sentAt,
      sendOrder: request.sendOrder,
      grantedMs: verdict.grantedMs,
      lastHitWallMs: Number.NEGATIVE_INFINITY,
      lastPromotion: 0,
    });
    return undefined;
  }

  /** Applies a message of the stream, which arrived at `now`. It renews no lease. */
  applyMessage(message: WatchMessage, now: Instant): Changes {
    this.#lastContactAt = now;
    return this.#log.applyMessage(message);
  }

  /** Starts a Sync that is sent at `now`. */
  beginSync(now: Instant): PendingSync {
    return this.#log.beginSync(now);
  }

  /** Applies the reply to a Sync, which arrived at `now`. The lease counts from the request. */
  applySync(request: PendingSync, reply: SyncReply, now: Instant): SyncResult {
    this.#lastContactAt = now;
    const grantedMs = this.#grantedMs(reply.maxStalenessMs);
    return this.#log.applySync(request, reply, { grantedMs, now });
  }

  /** Applies the effect of one of this client's own calls, before its promise resolves. */
  applyOwnMutation(mutation: OwnMutation): Changes {
    const event = this.#mutations.apply(mutation);
    return { events: event === undefined ? [] : [event], resets: [] };
  }

  /** Drops a session's entry, for example after the authority reported that it has ended. */
  drop(sessionId: string): void {
    this.#entries.drop(sessionId);
  }

  /**
   * Clears the whole cache, for example because another deployment's revisions cannot be compared
   * with the known ones. Responses to requests in flight will be discarded.
   */
  clear(): void {
    this.#clearCount += 1;
    this.#entries.clear();
    this.#revocations.clear();
    this.#denials.clear();
    this.#order.recordCompletionForAll();
    this.#log = this.#createLogFollower();
  }

  #createLogFollower(): LogFollower {
    return new LogFollower((event) => this.#applier.apply(event));
  }

  #denialOf(sessionId: string): Extract<LookupResult, { kind: "denied" }> | undefined {
    const tombstone = this.#revocations.tombstoneOf(sessionId);
    if (tombstone === undefined) return undefined;
    // Report a replaced session as `rotated`, so that a request racing with a login does not log
    // the user out.
    const outcome = tombstone.end.reason === "replaced" ? "rotated" : "revoked";
    return { kind: "denied", outcome, ended: tombstone.end };
  }

  #entryOf(token: { sessionId: string; digest: string }, now: Instant): CacheEntry | undefined {
    const entry = this.#entries.get(token.sessionId);
    if (entry?.digest !== token.digest) return undefined;
    return ageMs(entry.sentAt, now) < entry.snapshot.validForMs ? entry : undefined;
  }

  #recordHit(entry: CacheEntry, now: Instant): void {
    entry.lastHitWallMs = now.wallMs;
    this.#entries.markUsed(entry);
  }

  #grantedMs(maxStalenessMs: number): number {
    return Math.min(maxStalenessMs, this.#limits.maxStalenessMs);
  }

  /**
   * Returns the maximum age of a response for its own caller. One that grants no lease is still
   * usable briefly.
   */
  #maxResponseAgeMs(reply: ValidationReply): number {
    const grantedMs = this.#grantedMs(reply.maxStalenessMs);
    return grantedMs > 0 ? grantedMs : this.#grantedMs(UNCACHED_RESPONSE_AGE_MAX_MS);
  }
}

/**
 * Returns the newer of an entry's own lease and the partition's Sync lease, if that covers the
 * entry.
 */
function leaseOf(entry: CacheEntry, state: PartitionState, now: Instant): Lease {
  const entryLease: Lease = entry;
  const { lease } = state;
  if (lease === undefined || !state.covers(entry.snapshot.asOf)) return entryLease;
  return ageMs(lease.sentAt, now) < ageMs(entry.sentAt, now) ? lease : entryLease;
}

/** True if both the entry and the client's log position are at or after `minRevision`. */
function meetsMinRevision(
  entry: CacheEntry,
  state: PartitionState,
  minRevision: Revision,
): boolean {
  const { asOf } = entry.snapshot;
  // Revisions of different partitions are not comparable. Miss, and let the authority reject it.
  if (asOf.partition !== minRevision.partition) return false;
  return !isBelow(asOf, minRevision) && hasApplied(state, minRevision);
}

function hasApplied(state: PartitionState, revision: Revision): boolean {
  return state.applied !== undefined && compareRevisions(state.applied, revision) >= 0;
}
