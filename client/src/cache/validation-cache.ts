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
 * 3. A revocation event can overtake a "valid" response for the same session. Tombstones, recorded
 * changes (the protocol's marks) and cutoffs keep such a response out of the cache. Their number is
 * bounded, and evicting one raises the partition's `minCacheableRevision`: an older response is
 * returned to its caller but not cached.
 *
 * A signed session is treated like a response that took arbitrarily long. It has no lease of its
 * own, and the same records keep it out of the cache (`docs/protocol/signed-sessions.md`).
 */
import { BoundedMap } from "../base/bounded-map.ts";
import type { SyncReply, WatchMessage } from "../base/event.ts";
import { ageMs, type Instant } from "../base/instant.ts";
import { compareRevisions, isSameRevision, partitionOf, type Revision } from "../base/revision.ts";
import type { Session, ValidationReply } from "../base/session.ts";
import { copyString } from "../base/token.ts";
import { ByteBudget } from "./byte-budget.ts";
import { outcomeOf, type SessionIdentity } from "./cutoffs.ts";
import { type CacheEntry, EntryTable, type SessionSnapshot } from "./entry-table.ts";
import { EventApplier, type LateAccepts } from "./event-applier.ts";
import { type AcceptedResponse, Denials, findFillRefusal, findLaterEvent } from "./fill-check.ts";
import { KnownRevocations } from "./known-revocations.ts";
import { LeaseHistory } from "./lease-history.ts";
import { LogFollower, type LogChanges, type PendingSync, type SyncResult } from "./log-follower.ts";
import { MutationApplier, type OwnMutation } from "./mutation-applier.ts";
import { MutationOrder, SIGNED_SEQUENCE } from "./mutation-order.ts";
import { type Lease, leaseHolds, type PartitionState } from "./partition-state.ts";
import { earliestSigningTime, type OpenedSession, type SignedRefusal } from "./signed-entry.ts";
import {
  type FillRefusal,
  isReplyOutdated,
  isOlderThan,
  type LookupResult,
  type PendingValidation,
  snapshotOf,
  type TokenLookup,
  type ResponseVerdict,
} from "./verdict.ts";
import { ListedKeys, type Verification } from "./verification.ts";

/**
 * The maximum age of a response that grants no lease, in ms. It equals the default staleness bound.
 */
const UNCACHED_RESPONSE_AGE_MAX_MS = 3_000;

/** Stands for the lease that an entry from a signed session lacks. It is infinitely old. */
const NO_LEASE: Lease = {
  sentAt: { monotonicMs: -Infinity, wallMs: -Infinity },
  leaseDurationMs: 0,
};

/** The cache's limits. Each `…Max` field but `bytesMax` is a number of records. */
export interface CacheLimits {
  readonly entriesMax: number;
  readonly bytesMax?: number;
  readonly tombstonesMax: number;
  readonly changedSessionsMax: number;
  readonly cutoffsMax: number;
  /** The number of sessions for which this client's latest mutation is remembered. */
  readonly ownMutationsMax: number;
  /** The longest lease, in ms, whatever the authority grants. */
  readonly maxStalenessMs: number;
}

/** The validation cache. The comment at the top of this file explains its design. */
export class ValidationCache {
  readonly listedKeys = new ListedKeys();
  /** The entries share it with the delegation tokens that the client has got for them. */
  readonly budget: ByteBudget;
  readonly #limits: CacheLimits;
  readonly #entries: EntryTable;
  readonly #revocations: KnownRevocations;
  readonly #eventApplier: EventApplier;
  readonly #mutationOrder: MutationOrder;
  readonly #mutationApplier: MutationApplier;
  readonly #deniedTokens = new Denials();
  /** The rejections that may also apply to the other tokens of a session, by session id. */
  readonly #deniedSessions = new Denials();
  /** The verified delegation tokens, by digest. */
  readonly #verifications: BoundedMap<string, Verification>;
  #logFollower: LogFollower;
  /** Responses to requests from before the last `clear` are discarded. */
  #cacheClearCount = 0;
  #lastContactAt: Instant | undefined;
  /** Undefined until `prepareForOutages`. */
  #leaseHistory: LeaseHistory | undefined;
  /** When a message last granted no lease. Only a Sync that is sent later clears it. */
  #stoppedAtMs: number | undefined;

  constructor(limits: CacheLimits) {
    this.#limits = limits;
    this.budget = new ByteBudget(limits.bytesMax);
    this.#entries = new EntryTable(limits.entriesMax, undefined, this.budget);
    this.#verifications = new BoundedMap(limits.entriesMax, () => undefined);
    const raiseMinCacheableRevision = (revision: Revision): void => {
      this.#logFollower.partition(revision.partition).raiseMinCacheableRevision(revision);
    };
    this.#revocations = new KnownRevocations(limits, raiseMinCacheableRevision);
    this.#eventApplier = new EventApplier(this.#entries, this.#revocations, (partition) =>
      this.#logFollower.partition(partition),
    );
    this.#mutationOrder = new MutationOrder(limits.ownMutationsMax);
    this.#mutationApplier = new MutationApplier({
      entries: this.#entries,
      revocations: this.#revocations,
      events: this.#eventApplier,
      order: this.#mutationOrder,
      raiseMinCacheableRevision,
    });
    this.#logFollower = this.#createLogFollower();
  }

  get size(): number {
    return this.#entries.size;
  }

  get tombstoneCount(): number {
    return this.#revocations.tombstoneCount;
  }

  /** True while the authority grants no leases. */
  get isStopped(): boolean {
    return this.#stoppedAtMs !== undefined;
  }

  get lateAccepts(): LateAccepts {
    return this.#eventApplier.lateAccepts;
  }

  get partitions(): readonly PartitionState[] {
    return this.#logFollower.partitions;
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

  /** Returns the session id of a delegation token that the authority has verified. */
  verifiedSessionId(digest: string): string | undefined {
    return this.#verifications.get(digest)?.sessionId;
  }

  /** Finds a session's entry, without checking whether it may be used. */
  findById(sessionId: string): CacheEntry | undefined {
    return this.#entries.get(sessionId);
  }

  /**
   * Returns the client's log position: the last applied revision of each partition that has one.
   */
  position(): readonly Revision[] {
    return this.#logFollower.position();
  }

  /** True if every partition's lease holds at `now`. */
  isFresh(now: Instant): boolean {
    return this.#logFollower.isFresh(now);
  }

  /** Looks up a token at `now`, and returns a hit, a denial or a miss. */
  lookup(token: TokenLookup, now: Instant): LookupResult {
    const denial = this.#tombstoneDenialOf(token.sessionId);
    if (denial !== undefined) return denial;
    const entry = this.#entryOf(token.sessionId, now);
    // oxlint-disable-next-line typescript/prefer-optional-chain -- it would hide the two cases
    if (entry === undefined || entry.isInDoubt) return { kind: "miss" };
    const matchesForMs = this.#matchesForMs(entry, token.digest, { now });
    if (matchesForMs <= 0) return { kind: "miss" };
    const partitionState = this.#logFollower.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !meetsMinRevision(entry, partitionState, minRevision))
      return { kind: "miss" };
    const lease = leaseOf(entry, partitionState, now);
    if (!leaseHolds(lease, now)) return { kind: "miss" };
    this.#recordHit(entry, now);
    return {
      kind: "hit",
      entry,
      matchesForMs,
      ageMs: ageMs(lease.sentAt, now),
      leaseDurationMs: lease.leaseDurationMs,
    };
  }

  /** Starts to retain the lease history and the entries in doubt, which `ridesOutage` uses. */
  prepareForOutages(): void {
    this.#leaseHistory ??= new LeaseHistory();
  }

  /**
   * Finds a token's entry even if its lease has expired, for callers that accept stale results
   * (S-22). It never returns a session that is known to have ended, or an entry older than
   * `minRevision`. With `ridesOutage`, an entry also outlasts a reset and a failed call.
   */
  lookupStale(
    token: TokenLookup & { readonly staleMaxMs: number; readonly ridesOutage?: boolean },
    now: Instant,
  ): { readonly entry: CacheEntry; readonly ageMs: number } | undefined {
    if (this.#tombstoneDenialOf(token.sessionId) !== undefined) return undefined;
    const entry = this.#entryOf(token.sessionId, now);
    const history = token.ridesOutage === true ? this.#leaseHistory : undefined;
    if (entry === undefined || (entry.isInDoubt && history === undefined)) return undefined;
    const { digest, staleMaxMs } = token;
    if (this.#matchesForMs(entry, digest, { now, staleMaxMs }) <= 0) return undefined;
    const isRefused = this.#stoppedAtMs !== undefined || entry.isContradicted;
    if (history !== undefined && isRefused) return undefined;
    const partitionState = this.#logFollower.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !meetsMinRevision(entry, partitionState, minRevision))
      return undefined;
    const leaseAgeMs = Math.min(
      ageMs(leaseOf(entry, partitionState, now).sentAt, now),
      history?.ageMsOf(entry.snapshot.asOf, now) ?? Infinity,
    );
    if (leaseAgeMs > token.staleMaxMs) return undefined;
    this.#recordHit(entry, now);
    return { entry, ageMs: leaseAgeMs };
  }

  /** Returns a token's entry if it lacks at most a recent Sync, which no signed session replaces. */
  coveredEntry(token: TokenLookup, now: Instant): CacheEntry | undefined {
    const entry = this.#entryOf(token.sessionId, now);
    if (entry === undefined) return undefined;
    const { asOf } = entry.snapshot;
    const isCovered = this.#logFollower.partition(asOf.partition).covers(asOf);
    const staleMaxMs = Number.MAX_SAFE_INTEGER;
    const matchesForMs = this.#matchesForMs(entry, token.digest, { now, staleMaxMs });
    return isCovered && matchesForMs > 0 && !entry.isInDoubt ? entry : undefined;
  }

  /** True if the log shows that a session may have changed after `asOf`. */
  isOutdated(session: Session, asOf: Revision): boolean {
    const state = this.#logFollower.partition(asOf.partition);
    return findLaterEvent(session, asOf, { state, revocations: this.#revocations }) !== undefined;
  }

  /** True if a tombstone or a cutoff has ended a session. */
  isRevoked(session: SessionIdentity, issued: Revision): boolean {
    return (
      this.#revocations.tombstoneOf(session.sessionId) !== undefined ||
      this.#revocations.cutoffEndOf(session, issued) !== undefined
    );
  }

  /** Returns the tenant in a session's tombstone; an empty string if there is none. */
  tombstoneTenant(sessionId: string): string {
    return this.#revocations.tombstoneOf(sessionId)?.tenantId ?? "";
  }

  /** Starts a validation that is sent at `now`. */
  beginValidation(sessionId: string, now: Instant): PendingValidation {
    const { appliedRevision, minShareableRevision } = this.#logFollower.partition(
      partitionOf(sessionId),
    );
    return {
      sessionId,
      sentAt: now,
      sendSequence: this.#mutationOrder.nextSequence(),
      appliedRevisionAtSend: appliedRevision,
      minShareableRevisionAtSend: minShareableRevision,
      cacheClearCount: this.#cacheClearCount,
    };
  }

  /** True if a new caller may share the response to this request in flight. */
  canShareResponse(request: PendingValidation): boolean {
    const { sessionId, cacheClearCount, appliedRevisionAtSend, minShareableRevisionAtSend } =
      request;
    if (
      cacheClearCount !== this.#cacheClearCount ||
      !this.#mutationOrder.isAfterMutations(request, sessionId)
    )
      return false;
    // The response may miss a change that arrived after the request was sent (I10). A change to a
    // group of sessions raises the minimum, and a change to one session is recorded for it.
    const { minShareableRevision } = this.#logFollower.partition(partitionOf(sessionId));
    if (
      minShareableRevision !== undefined &&
      (minShareableRevisionAtSend === undefined ||
        isOlderThan(minShareableRevisionAtSend, minShareableRevision))
    ) {
      return false;
    }
    const lastChangeRevision = this.#revocations.lastChangeRevisionOf(sessionId);
    return (
      lastChangeRevision === undefined ||
      (appliedRevisionAtSend !== undefined &&
        !isOlderThan(appliedRevisionAtSend, lastChangeRevision))
    );
  }

  /**
   * Decides at `now` whether to accept, deny or discard a response. It does not change the cache.
   */
  checkResponse(request: PendingValidation, reply: ValidationReply, now: Instant): ResponseVerdict {
    const responseAgeMs = ageMs(request.sentAt, now);
    if (responseAgeMs > this.#maxResponseAgeMs(reply)) return { kind: "discard", cause: "too-old" };
    if (request.cacheClearCount !== this.#cacheClearCount || isReplyOutdated(request, reply)) {
      return { kind: "discard", cause: "behind" };
    }
    if (reply.outcome !== "valid") {
      return { kind: "deny", outcome: reply.outcome, ended: reply.ended };
    }
    const snapshot = snapshotOf(reply);
    if (snapshot?.session.sessionId !== request.sessionId) {
      return { kind: "discard", cause: "unusable" };
    }
    const denial = this.#tombstoneDenialOf(request.sessionId);
    if (denial !== undefined) return { ...denial, kind: "deny" };
    const sessionEnd = this.#revocations.cutoffEndOf(snapshot.session, snapshot.issued);
    if (sessionEnd !== undefined) return { kind: "deny", outcome: "revoked", ended: sessionEnd };
    if (responseAgeMs >= snapshot.validForMs) return { kind: "discard", cause: "too-old" };
    if (responseAgeMs >= (reply.delegationValidForMs ?? Infinity))
      return { kind: "discard", cause: "too-old" };
    return {
      kind: "accept",
      snapshot,
      ageMs: responseAgeMs,
      leaseDurationMs: this.#leaseDurationMs(reply.maxStalenessMs),
    };
  }

  /**
   * Caches a response if that is safe. Call it once per request. Returns the reason if an accepted
   * response was not cached, and undefined otherwise.
   */
  cacheResponse(
    request: PendingValidation,
    response: { readonly digest: string; readonly reply: ValidationReply },
    now: Instant,
  ): FillRefusal | undefined {
    const { digest, reply } = response;
    const verdict = this.checkResponse(request, reply, now);
    const entry = this.#entries.get(request.sessionId);
    if (reply.outcome === "valid" && reply.maxStalenessMs <= 0) this.#stoppedAtMs = now.monotonicMs;
    // An old primary may not know the session, but its other rejections are true.
    const isRejection = reply.outcome !== "valid" && reply.outcome !== "not-found";
    const isDenied = isRejection || verdict.kind === "deny";
    const isAboutEntry = entry !== undefined && this.#concerns(entry, digest, reply);
    if (isDenied) this.#verifications.delete(digest);
    if (isRejection && this.#leaseHistory && isAboutEntry) entry.isContradicted = true;
    if (verdict.kind === "deny") {
      if (isAboutEntry) this.#entries.drop(request.sessionId);
      this.#deniedTokens.record(digest, reply.asOf, request);
    } else if (isRejection) this.#deniedTokens.record(digest, undefined, request);
    if (isRejection) this.#recordSessionDenial(request, reply);
    if (verdict.kind !== "accept") return undefined;
    const accepted = { request, snapshot: verdict.snapshot, reply };
    const notCachedReason = this.#findFillRefusal(digest, accepted);
    if (notCachedReason !== undefined) return notCachedReason;
    this.#recordVerification(digest, accepted);
    this.#put(digest, accepted, verdict.leaseDurationMs);
    return undefined;
  }

  /**
   * Fills an entry from a delegation token's signed session if that is safe (P-163 to P-166), and
   * returns the entry or the reason. Only `lookup` and `lookupStale` decide whether it may be used.
   */
  cacheSigned(
    { sessionId, digest }: TokenLookup,
    { reply, storeTimeMs }: OpenedSession,
    now: Instant,
  ): CacheEntry | SignedRefusal {
    const snapshot = reply.outcome === "valid" ? snapshotOf(reply) : undefined;
    const { delegationValidForMs } = reply;
    if (snapshot?.session.sessionId !== sessionId || delegationValidForMs === undefined)
      return "malformed";
    const { session, asOf, issued, validForMs } = snapshot;
    const { lease } = this.#logFollower.partition(partitionOf(sessionId));
    const sentAt = earliestSigningTime(storeTimeMs, lease, now);
    if (sentAt === undefined || this.#stoppedAtMs !== undefined) return "no-lease";
    if (ageMs(sentAt, now) >= Math.min(validForMs, delegationValidForMs)) return "expired";
    if (this.#revocations.tombstoneOf(sessionId) !== undefined) return "revoked";
    if (this.#revocations.cutoffEndOf(session, issued) !== undefined) return "revoked";
    const signed = { request: { sentAt, sendSequence: SIGNED_SEQUENCE }, snapshot, reply };
    if (this.#deniedTokens.has(digest)) return "rejected";
    if (this.#deniedSessions.mayFollow(sessionId, asOf, signed.request)) return "rejected";
    const entry = this.#entryOf(sessionId, now);
    const keepsEntry = entry !== undefined && this.#isWorthMore(entry, snapshot, lease);
    const refusal =
      this.#findFillRefusal(digest, signed) ?? (keepsEntry ? "newer-answer" : undefined);
    if (refusal === undefined || refusal === "newer-answer")
      this.#recordVerification(digest, signed);
    if (refusal !== undefined) return refusal;
    this.listedKeys.recordSigningKey(reply.delegationKey);
    return this.#put(digest, signed, 0);
  }

  /** Applies a message of the stream, which arrived at `now`. It renews no lease. */
  applyMessage(message: WatchMessage, now: Instant): LogChanges {
    if (message.kind === "opened" && message.maxStalenessMs <= 0)
      this.#stoppedAtMs = now.monotonicMs;
    this.#lastContactAt = now;
    return this.#logFollower.applyMessage(message);
  }

  /** Starts a Sync that is sent at `now`. */
  beginSync(now: Instant): PendingSync {
    return this.#logFollower.beginSync(now);
  }

  /** Applies the reply to a Sync, which arrived at `now`. The lease counts from the request. */
  applySync(request: PendingSync, reply: SyncReply, now: Instant): SyncResult {
    this.#lastContactAt = now;
    const leaseDurationMs = this.#leaseDurationMs(reply.maxStalenessMs);
    const result = this.#logFollower.applySync(request, reply, { leaseDurationMs, now });
    if (reply.maxStalenessMs <= 0) this.#stoppedAtMs = now.monotonicMs;
    else if (request.sentAt.monotonicMs > (this.#stoppedAtMs ?? 0)) this.#stoppedAtMs = undefined;
    this.#leaseHistory?.record(this.partitions);
    if (this.listedKeys.record(request.sentAt, reply)) this.#dropSignedEntries();
    return result;
  }

  /** Applies the effect of one of this client's own calls, before its promise resolves. */
  applyOwnMutation(mutation: OwnMutation, now: Instant): LogChanges {
    const keepsAccess = mutation.kind === "uncertain" && mutation.keepsAccess === true;
    const entry = keepsAccess ? this.#entries.get(mutation.sessionId) : undefined;
    const event = this.#mutationApplier.apply(mutation, now);
    // An outage begins with such failures, and their users must not lose their stale results.
    if (entry && this.#leaseHistory) this.#entries.put({ ...entry, isInDoubt: true });
    return { events: event === undefined ? [] : [event], resets: [] };
  }

  /** Drops the entry of a session that the authority reports as ended. No signed session refills it. */
  drop(sessionId: string): void {
    this.#deniedSessions.recordUnordered(sessionId);
    this.#entries.drop(sessionId);
  }

  /**
   * Clears the whole cache, for example because another deployment's revisions cannot be compared
   * with the known ones. Responses to requests in flight will be discarded.
   */
  clear(): void {
    this.#cacheClearCount += 1;
    this.#entries.clear();
    this.#revocations.clear();
    this.#deniedTokens.clear();
    this.#deniedSessions.clear();
    this.#verifications.clear();
    this.listedKeys.forgetSignedSessionKeys();
    this.#leaseHistory &&= new LeaseHistory();
    this.#mutationOrder.recordCompletionForAll();
    this.#logFollower = this.#createLogFollower();
  }

  #createLogFollower(): LogFollower {
    return new LogFollower(this.#eventApplier);
  }

  /**
   * True if a signed session would take the digest or the newest lease from an entry, which may be
   * all that its tokens have in an outage.
   */
  #isWorthMore(entry: CacheEntry, signed: SessionSnapshot, syncLease: Lease | undefined): boolean {
    if (entry.digest !== undefined && this.#currentDigestAt(entry, signed.asOf) === undefined)
      return true;
    const hasNewerLease =
      entry.sendSequence !== SIGNED_SEQUENCE &&
      entry.sentAt.monotonicMs > (syncLease?.sentAt.monotonicMs ?? -Infinity);
    return hasNewerLease && entry.snapshot.session.version >= signed.session.version;
  }

  #recordSessionDenial(request: PendingValidation, { asOf, ended }: ValidationReply): void {
    const sessionId = copyString(request.sessionId);
    if (ended !== undefined) this.#deniedSessions.recordUnordered(sessionId);
    else if (asOf !== undefined && !this.#deniedSessions.mayFollow(sessionId, asOf, request))
      this.#deniedSessions.record(sessionId, asOf, request);
  }

  /** The holder of a leaked key may have forged them, and genuine tokens would go on using them. */
  #dropSignedEntries(): void {
    for (const { sendSequence, snapshot } of [...this.#entries.values()]) {
      if (sendSequence === SIGNED_SEQUENCE) this.#entries.drop(snapshot.session.sessionId);
    }
  }

  #findFillRefusal(digest: string, accepted: AcceptedResponse): FillRefusal | undefined {
    return findFillRefusal(accepted, {
      state: this.#logFollower.partition(accepted.snapshot.asOf.partition),
      entries: this.#entries,
      revocations: this.#revocations,
      order: this.#mutationOrder,
      denial: this.#deniedTokens.get(digest),
    });
  }

  #recordVerification(digest: string, { request, snapshot, reply }: AcceptedResponse): void {
    const { tokenFamily, delegationValidForMs: validForMs } = reply;
    if (validForMs === undefined || tokenFamily === undefined) return;
    this.#verifications.set(digest, {
      sessionId: snapshot.session.sessionId,
      tokenFamily,
      sentAt: request.sentAt,
      validForMs,
      key: reply.delegationKey,
      isSigned: request.sendSequence === SIGNED_SEQUENCE,
    });
  }

  #put(digest: string, accepted: AcceptedResponse, leaseDurationMs: number): CacheEntry {
    const { request, snapshot, reply } = accepted;
    const replaced = this.#entries.get(snapshot.session.sessionId);
    const isOwnToken = reply.delegationValidForMs === undefined;
    const entry = {
      digest: isOwnToken ? digest : this.#currentDigestAt(replaced, snapshot.asOf),
      snapshot,
      sentAt: request.sentAt,
      sendSequence: request.sendSequence,
      leaseDurationMs,
      touchDueAtAgeMs: reply.touchDueInMs ?? 0,
      lastHitWallMs: Number.NEGATIVE_INFINITY,
      lastLruPromotion: 0,
    };
    this.#entries.put(entry);
    return entry;
  }

  #tombstoneDenialOf(sessionId: string): Extract<LookupResult, { kind: "denied" }> | undefined {
    const tombstone = this.#revocations.tombstoneOf(sessionId);
    if (tombstone === undefined) return undefined;
    return {
      kind: "denied",
      outcome: outcomeOf(tombstone.sessionEnd),
      ended: tombstone.sessionEnd,
    };
  }

  #entryOf(sessionId: string, now: Instant): CacheEntry | undefined {
    const entry = this.#entries.get(sessionId);
    if (entry === undefined) return undefined;
    return ageMs(entry.sentAt, now) < entry.snapshot.validForMs ? entry : undefined;
  }

  /** Returns how much longer a token may use its session's entry, in ms (P-03, P-150). */
  #matchesForMs(
    entry: CacheEntry,
    digest: string,
    { now, staleMaxMs }: { readonly now: Instant; readonly staleMaxMs?: number },
  ): number {
    if (entry.digest === digest) return Infinity;
    const verification = this.#verifications.get(digest);
    if (verification === undefined) return 0;
    if (!isSameRevision(verification.tokenFamily, entry.snapshot.tokenFamily)) return 0;
    return this.listedKeys.trustedForMs(verification, now, staleMaxMs);
  }

  /** True if the rejection of a token also applies to an entry that other tokens may share. */
  #concerns(entry: CacheEntry, digest: string, { asOf, ended }: ValidationReply): boolean {
    if (entry.digest === digest || ended !== undefined) return true;
    // Without a revision, only the delegation token itself has ended.
    const family = asOf && this.#verifications.get(digest)?.tokenFamily;
    return family !== undefined && isSameRevision(family, entry.snapshot.tokenFamily);
  }

  /** Returns an entry's digest if its token is known to be the current one at `asOf` (P-151). */
  #currentDigestAt(entry: CacheEntry | undefined, asOf: Revision): string | undefined {
    if (entry === undefined || entry.isInDoubt || entry.isContradicted) return undefined;
    const state = this.#logFollower.partition(asOf.partition);
    const hasMissedNoEvent = state.covers(entry.snapshot.asOf) && hasApplied(state, asOf);
    return hasMissedNoEvent && !entry.snapshot.superseded ? entry.digest : undefined;
  }

  #recordHit(entry: CacheEntry, now: Instant): void {
    entry.lastHitWallMs = now.wallMs;
    this.#entries.markUsed(entry);
  }

  #leaseDurationMs(maxStalenessMs: number): number {
    return Math.min(maxStalenessMs, this.#limits.maxStalenessMs);
  }

  /**
   * Returns the maximum age of a response for its own caller. One that grants no lease is still
   * usable briefly.
   */
  #maxResponseAgeMs(reply: ValidationReply): number {
    const leaseDurationMs = this.#leaseDurationMs(reply.maxStalenessMs);
    return leaseDurationMs > 0
      ? leaseDurationMs
      : this.#leaseDurationMs(UNCACHED_RESPONSE_AGE_MAX_MS);
  }
}

/**
 * Returns the newer of an entry's own lease and the partition's Sync lease, if that covers the
 * entry.
 */
function leaseOf(entry: CacheEntry, partitionState: PartitionState, now: Instant): Lease {
  const entryLease: Lease = entry.sendSequence === SIGNED_SEQUENCE ? NO_LEASE : entry;
  const { lease } = partitionState;
  if (lease === undefined || !partitionState.covers(entry.snapshot.asOf)) return entryLease;
  return ageMs(lease.sentAt, now) < ageMs(entryLease.sentAt, now) ? lease : entryLease;
}

/** True if both the entry and the client's log position are at or after `minRevision`. */
function meetsMinRevision(
  entry: CacheEntry,
  partitionState: PartitionState,
  minRevision: Revision,
): boolean {
  const { asOf } = entry.snapshot;
  // Revisions of different partitions are not comparable. Miss, and let the authority reject it.
  if (asOf.partition !== minRevision.partition) return false;
  return !isOlderThan(asOf, minRevision) && hasApplied(partitionState, minRevision);
}

function hasApplied(partitionState: PartitionState, revision: Revision): boolean {
  return (
    partitionState.appliedRevision !== undefined &&
    compareRevisions(partitionState.appliedRevision, revision) >= 0
  );
}
