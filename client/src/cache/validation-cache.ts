/**
 * The cache that keeps the promise: no session is accepted from memory later
 * than L after its revocation committed, whatever happens to networks, streams,
 * processes, event loops or wall clocks.
 *
 * It is a reducer. It does no I/O, reads no clock and sets no timer: messages
 * and instants go in, verdicts come out, and the same input always gives the
 * same output. `test/unit/client/cache/promise.property.test.ts` runs two of them against
 * two replicas of the authority under thousands of hostile schedules.
 *
 * It rests on three ideas. `docs/protocol/cache.md` has the algorithm, rule by rule.
 *
 * 1. The arrival of a message proves nothing about its age. After a one-way
 * stall of two seconds, messages arrive two seconds old and look new. So nothing
 * that arrives on the stream renews a lease. A Sync renews the lease of a
 * partition, and the answer to a validation brings a lease of its own. Both count
 * from when they were *sent*: the authority read its log after that, so the answer
 * was true then. The time that the answer spent on the way, in a socket buffer or
 * behind a blocked event loop, counts against it without being measured.
 *
 * 2. A lease holds for the entries that have seen every event. A Sync shows that
 * all events up to its sending have been applied, so an entry that survived them
 * is as good as new. An entry from below a reset has not seen them all: it may
 * only use what is left of its own lease. So a reset takes O(1), and entries are
 * asked for again one by one and not all at once.
 *
 * 3. An answer may be overtaken by the event that ends it. Tombstones, marks and
 * cutoffs keep such an answer out. Their number is bounded, and one that is forgotten
 * raises the floor: an answer from below it serves its caller and is not kept.
 */
import type { SyncReply, WatchMessage } from "../base/event.js";
import { ageMs, type Instant } from "../base/instant.js";
import { partitionOf, type Revision } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import { Denials } from "./denials.js";
import { EntryTable, type Entry } from "./entry-table.js";
import { EventApplier, type LateAccepts } from "./event-applier.js";
import { KnownRevocations } from "./known-revocations.js";
import { leaseOf, reaches } from "./lease-of-entry.js";
import { LogFollower, type Changes, type PendingSync, type SyncResult } from "./log-follower.js";
import { MutationApplier } from "./mutation-applier.js";
import { MutationOrder } from "./mutation-order.js";
import type { OwnMutation } from "./own-mutation.js";
import { leaseHolds, type PartitionState } from "./partition-state.js";
import { refusalToKeep } from "./refusal-to-keep.js";
import {
  factsOf,
  isBehind,
  isBelow,
  type TokenLookup,
  type FillRefusal,
  type Hit,
  type PendingValidation,
  type Verdict,
} from "./verdict.js";

/** The greatest age of an answer without a lease: the usual L, in ms. */
const UNGRANTED_BOUND_MS = 3_000;

/** The bounds of the cache. Each `…Max` is a number of records. */
export interface CacheLimits {
  readonly entriesMax: number;
  readonly tombstonesMax: number;
  readonly marksMax: number;
  readonly cutoffsMax: number;
  /** The number of sessions whose last own mutation is remembered. */
  readonly ownMutationsMax: number;
  /** The longest lease, in ms, whatever the authority grants. */
  readonly maxStalenessMs: number;
}

/** The cache of validations. The head of this file says what it rests on. */
export class ValidationCache {
  readonly #limits: CacheLimits;
  readonly #entries: EntryTable;
  readonly #known: KnownRevocations;
  readonly #applier: EventApplier;
  readonly #order: MutationOrder;
  readonly #mutations: MutationApplier;
  readonly #denials = new Denials();
  #log: LogFollower;
  /** The number of times that everything was forgotten. */
  #era = 0;
  #lastHeardAt: Instant | undefined;

  constructor(limits: CacheLimits) {
    this.#limits = limits;
    this.#entries = new EntryTable(limits.entriesMax);
    const raiseFloor = (revision: Revision): void => {
      this.#log.partition(revision.partition).raiseFloor(revision);
    };
    this.#known = new KnownRevocations(limits, raiseFloor);
    this.#applier = new EventApplier(this.#entries, this.#known, raiseFloor);
    this.#order = new MutationOrder(limits.ownMutationsMax);
    this.#mutations = new MutationApplier({
      entries: this.#entries,
      known: this.#known,
      events: this.#applier,
      order: this.#order,
      raiseFloor,
    });
    this.#log = this.#newLog();
  }

  get size(): number {
    return this.#entries.size;
  }

  get tombstoneCount(): number {
    return this.#known.tombstoneCount;
  }

  get lateAccepts(): LateAccepts {
    return this.#applier.lateAccepts;
  }

  get partitions(): readonly PartitionState[] {
    return this.#log.partitions;
  }

  /** The last arrival of a message or of a Sync. It proves nothing, and operators like to know. */
  get lastHeardAt(): Instant | undefined {
    return this.#lastHeardAt;
  }

  /** Iterates over all entries. */
  entries(): IterableIterator<Entry> {
    return this.#entries.values();
  }

  /** Finds the entry of a token, nearly always. Only `hit` and `stale` tell if it may be used. */
  entryOfDigest(digest: string): Entry | undefined {
    return this.#entries.ofDigest(digest);
  }

  /** Returns what has been applied, at most one revision for a partition. */
  position(): readonly Revision[] {
    return this.#log.position();
  }

  /** True if every partition's lease holds at `now`. */
  isFresh(now: Instant): boolean {
    return this.#log.isFresh(now);
  }

  /** Answers a token from memory as of `now`, or with a miss. */
  hit(token: TokenLookup, now: Instant): Hit {
    const denial = this.#denialOf(token.sessionId);
    if (denial !== undefined) return denial;
    const entry = this.#entryOf(token, now);
    if (entry === undefined) return { kind: "miss" };
    const state = this.#log.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !reaches(entry, state, minRevision)) return { kind: "miss" };
    const lease = leaseOf(entry, state, now);
    if (!leaseHolds(lease, now)) return { kind: "miss" };
    this.#use(entry, now);
    return { kind: "hit", entry, ageMs: ageMs(lease.sentAt, now), grantedMs: lease.grantedMs };
  }

  /**
   * Finds the entry of a token for which no lease holds any more, for call sites
   * that prefer an old answer to none (S-22). It never finds a session that is
   * known to have ended, nor an entry from before what the caller has seen.
   */
  stale(
    token: TokenLookup & { readonly staleMaxMs: number },
    now: Instant,
  ): { readonly entry: Entry; readonly ageMs: number } | undefined {
    if (this.#denialOf(token.sessionId) !== undefined) return undefined;
    const entry = this.#entryOf(token, now);
    if (entry === undefined) return undefined;
    const state = this.#log.partition(partitionOf(token.sessionId));
    const { minRevision } = token;
    if (minRevision !== undefined && !reaches(entry, state, minRevision)) return undefined;
    const age = ageMs(leaseOf(entry, state, now).sentAt, now);
    if (age > token.staleMaxMs) return undefined;
    this.#use(entry, now);
    return { entry, ageMs: age };
  }

  /** Finds the tenant of a session with a tombstone; empty if its event named none. */
  tenantOfEnded(sessionId: string): string {
    return this.#known.tombstoneOf(sessionId)?.tenantId ?? "";
  }

  /** Starts a validation that is sent at `now`. */
  ask(sessionId: string, now: Instant): PendingValidation {
    const { applied, floor } = this.#log.partition(partitionOf(sessionId));
    return {
      sessionId,
      sentAt: now,
      tick: this.#order.next(),
      appliedAtSend: applied,
      floorAtSend: floor,
      era: this.#era,
    };
  }

  /** True if a caller that asks now may be given the answer to an earlier request. */
  isJoinable(request: PendingValidation): boolean {
    const { sessionId, tick, era, appliedAtSend, floorAtSend } = request;
    if (era !== this.#era || !this.#order.isAfterAll(sessionId, tick)) return false;
    // The answer may lack a change heard of since (I10). One of many sessions raises the floor.
    const { floor } = this.#log.partition(partitionOf(sessionId));
    if (floor !== undefined && (floorAtSend === undefined || isBelow(floorAtSend, floor))) {
      return false;
    }
    const mark = this.#known.markOf(sessionId);
    return mark === undefined || (appliedAtSend !== undefined && !isBelow(appliedAtSend, mark));
  }

  /** Judges an answer at `now`, for a caller that asked or joined. It changes nothing. */
  judge(request: PendingValidation, reply: ValidationReply, now: Instant): Verdict {
    const age = ageMs(request.sentAt, now);
    if (age > this.#directBoundMs(reply)) return { kind: "discard", cause: "too-old" };
    if (request.era !== this.#era || isBehind(request, reply)) {
      return { kind: "discard", cause: "behind" };
    }
    if (reply.outcome !== "valid") {
      return { kind: "deny", outcome: reply.outcome, ended: reply.ended };
    }
    const facts = factsOf(reply);
    if (facts?.session.sessionId !== request.sessionId) {
      return { kind: "discard", cause: "unusable" };
    }
    const denial = this.#denialOf(request.sessionId);
    if (denial !== undefined) return { ...denial, kind: "deny" };
    const ended = this.#known.cutoffEndOf(facts.session, facts.issued);
    if (ended !== undefined) return { kind: "deny", outcome: "revoked", ended };
    if (age >= facts.validForMs) return { kind: "discard", cause: "too-old" };
    return { kind: "accept", facts, ageMs: age, grantedMs: this.#grantedMs(reply.maxStalenessMs) };
  }

  /**
   * Keeps an answer if it may be kept, once for each request. Returns the reason
   * if it was not; undefined if it was, or if there was nothing to keep.
   */
  fill(
    request: PendingValidation,
    answer: { readonly digest: string; readonly reply: ValidationReply },
    now: Instant,
  ): FillRefusal | undefined {
    const { digest, reply } = answer;
    const verdict = this.judge(request, reply, now);
    if (verdict.kind === "deny") {
      if (this.#entries.get(request.sessionId)?.digest === digest) this.drop(request.sessionId);
      this.#denials.note(digest, reply.asOf, request.tick);
    }
    if (verdict.kind !== "accept") return undefined;
    const { facts } = verdict;
    const refusal = refusalToKeep(
      { request, facts, reply },
      {
        state: this.#log.partition(facts.asOf.partition),
        entries: this.#entries,
        known: this.#known,
        order: this.#order,
        no: this.#denials.get(digest),
      },
    );
    if (refusal !== undefined) return refusal;
    this.#entries.put({
      digest,
      facts,
      sentAt: request.sentAt,
      sentTick: request.tick,
      grantedMs: verdict.grantedMs,
      lastHitWallMs: Number.NEGATIVE_INFINITY,
      renewal: 0,
    });
    return undefined;
  }

  /** Applies a message of the stream, which arrived at `now`. It renews no lease. */
  applyMessage(message: WatchMessage, now: Instant): Changes {
    this.#lastHeardAt = now;
    return this.#log.applyMessage(message);
  }

  /** Starts a Sync that is sent at `now`. */
  askSync(now: Instant): PendingSync {
    return this.#log.ask(now);
  }

  /** Applies the reply to a Sync, which arrived at `now`. The lease counts from the request. */
  applySync(request: PendingSync, reply: SyncReply, now: Instant): SyncResult {
    this.#lastHeardAt = now;
    const grantedMs = this.#grantedMs(reply.maxStalenessMs);
    return this.#log.applySync(request, reply, { grantedMs, now });
  }

  /** Applies the effect of one of this client's own calls, before its promise resolves. */
  ownMutation(mutation: OwnMutation): Changes {
    const event = this.#mutations.apply(mutation);
    return { events: event === undefined ? [] : [event], resets: [] };
  }

  /** Drops an entry that turned out to be worthless. */
  drop(sessionId: string): void {
    this.#entries.drop(sessionId);
  }

  /**
   * Forgets everything, because revisions of another deployment compare with none
   * that is known here. Requests on their way are void.
   */
  forgetEverything(): void {
    this.#era += 1;
    this.#entries.clear();
    this.#known.clear();
    this.#denials.clear();
    this.#order.completedForAll();
    this.#log = this.#newLog();
  }

  #newLog(): LogFollower {
    return new LogFollower((event) => this.#applier.apply(event));
  }

  #denialOf(sessionId: string): Extract<Hit, { kind: "denied" }> | undefined {
    const tombstone = this.#known.tombstoneOf(sessionId);
    if (tombstone === undefined) return undefined;
    // A request that was on its way during a login must not log the user out.
    const outcome = tombstone.end.reason === "replaced" ? "rotated" : "revoked";
    return { kind: "denied", outcome, ended: tombstone.end };
  }

  #entryOf(token: { sessionId: string; digest: string }, now: Instant): Entry | undefined {
    const entry = this.#entries.get(token.sessionId);
    if (entry?.digest !== token.digest) return undefined;
    return ageMs(entry.sentAt, now) < entry.facts.validForMs ? entry : undefined;
  }

  #use(entry: Entry, now: Instant): void {
    entry.lastHitWallMs = now.wallMs;
    this.#entries.use(entry);
  }

  #grantedMs(maxStalenessMs: number): number {
    return Math.min(maxStalenessMs, this.#limits.maxStalenessMs);
  }

  /** Returns the greatest age of a direct answer. One that grants no lease may be used for a while. */
  #directBoundMs(reply: ValidationReply): number {
    const grantedMs = this.#grantedMs(reply.maxStalenessMs);
    return grantedMs > 0 ? grantedMs : this.#grantedMs(UNGRANTED_BOUND_MS);
  }
}
