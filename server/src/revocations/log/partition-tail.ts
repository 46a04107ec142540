import type { Clock } from "../../base/clock.ts";
import type { RevocationEvent } from "../../session/event.ts";
import { compareRevisions, laterRevision, type Revision } from "../../session/revision.ts";
import type { PullResult } from "../../store/revocation-log.ts";
import { StoreBehindError } from "../../store/store-error.ts";
import {
  assembleFrame,
  entriesAfter,
  type EventFrame,
  type FrameRequest,
  type FrameResult,
} from "./event-frame.ts";
import { EventRing, type RingEntry } from "./event-ring.ts";
import { FrameCache } from "./frame-cache.ts";
import { GroupEvents } from "./group-events.ts";
import { LogReader } from "./log-reader.ts";
import { Puller, type PullUpdate } from "./puller.ts";
import { type PastReader, readPast } from "./read-past.ts";
import type { ResetReason, WatchCodec } from "./watch-codec.ts";
import {
  FRAME_EVENTS_MAX,
  PAST_EVENTS_MAX,
  PULL_EVENTS_MAX,
  type WatchOptions,
} from "./watch-options.ts";

/*
 * Follows one partition's log and buffers its newest events.
 *
 * Only a read of the log (a pull) is authoritative. A Pub/Sub notification can be lost and says
 * nothing about earlier events. So everything that needs an update requests a pull, and
 * `pull-queue.ts` schedules them. The one exception is an event that this instance wrote: if it
 * directly follows the buffer, nothing lies between them (P-124). It proves nothing about later
 * events, so it never serves a Sync or counts as a pull.
 *
 * The ring buffer holds one generation. If the generation changes, for example after a failover, or
 * the log was trimmed beyond what the tail has read, the buffer restarts empty at the new head.
 * Every watcher's cursor is then older than the buffer, so it must be read from the store, which
 * decides whether the cursor can resume or must be reset. No cursor bypasses that check, so a
 * watcher never skips events silently.
 */

/** How long group events stay in memory: the lifetime of a login marker, and a margin. */
const GROUP_EVENTS_MS = 660_000;

/** The dependencies that a tail receives from its hub. */
export interface TailContext extends PastReader {
  readonly clock: Clock;
  readonly codec: WatchCodec;
  readonly options: WatchOptions;
  readonly counters: TailCounters;
  /** Called when the partition has new events. */
  readonly onUpdate: () => void;
}

/** Counters over all tails of an authority instance, for tests and metrics. */
export interface TailCounters {
  pulls: number;
  pullsFailed: number;
  eventsEncoded: number;
  framesAssembled: number;
  restarts: number;
  /** The number of partition resets sent to clients, by reason. */
  readonly resets: Record<ResetReason, number>;
}

/** Buffers one partition's newest events in memory and reads older ones from the store. */
export class PartitionTail {
  readonly partition: number;
  readonly puller: Puller;
  readonly reader: LogReader;
  readonly #context: TailContext;
  #frames = new FrameCache();
  #ring: EventRing | undefined;
  #groupEvents: GroupEvents | undefined;
  /** The read of the events before the ring buffer, unless it has failed. */
  #pastLoad: Promise<void> | undefined;
  #logHead: Revision | undefined;
  #pulledAtMs = -Infinity;

  constructor(partition: number, context: TailContext) {
    this.partition = partition;
    this.#context = context;
    this.reader = new LogReader(partition, {
      log: context.log,
      toEntry: (event) => this.#toEntry(event),
    });
    this.puller = new Puller(partition, {
      clock: context.clock,
      spacingMs: context.options.syncPullSpacingMs,
      counters: context.counters,
      pull: () => context.log.pull(partition, this.#ring?.head, PULL_EVENTS_MAX),
      ingest: (result) => this.#ingest(result),
    });
  }

  /** The events in memory; undefined until the first pull. */
  get ring(): EventRing | undefined {
    return this.#ring;
  }

  /** The recent events about more than one session; undefined until the first pull. */
  get groupEvents(): GroupEvents | undefined {
    return this.#groupEvents;
  }

  /** The newest revision that a pull or one of this instance's writes has shown. */
  get logHead(): Revision | undefined {
    return this.#logHead;
  }

  /** The ms since the last successful pull; Infinity before the first. */
  get ageMs(): number {
    return this.#context.clock.monotonicMs() - this.#pulledAtMs;
  }

  /** Appends events that this instance wrote. Returns false if a pull must read any of them. */
  appendWritten(events: readonly RevocationEvent[]): boolean {
    const ring = this.#ring;
    if (ring === undefined) return false;
    const before = ring.head;
    const isComplete = this.#append(ring, events);
    if (ring.head !== before) {
      this.#logHead = laterRevision(ring.head, this.#logHead ?? before);
      this.#context.onUpdate();
    }
    return isComplete;
  }

  /**
   * Extends the ring buffer backwards to the events that a new client can ask for (P-174). All
   * callers share one read, which is repeated only after a failure or a restart of the buffer.
   */
  async loadPast(sinceMs: number): Promise<void> {
    const ring = this.#ring;
    if (ring === undefined) return;
    this.#pastLoad ??= this.#prependPast(ring, sinceMs).catch((error: unknown) => {
      this.#pastLoad = undefined;
      throw error;
    });
    await this.#pastLoad;
  }

  /** Returns the next message for a cursor, from memory. */
  frame(request: FrameRequest): FrameResult {
    const ring = this.#ring;
    if (ring === undefined || compareRevisions(request.scanned, ring.head) >= 0) {
      return { kind: "idle" };
    }
    if (ring.locate(request.scanned) === "before") {
      return this.#frameFromLog(request);
    }
    const entries = ring.slice(request.scanned, ring.head, FRAME_EVENTS_MAX);
    const through = entries.at(-1)?.revision ?? ring.head;
    return { kind: "frame", frame: this.#sharedFrame(request, { entries, through }) };
  }

  async #prependPast(ring: EventRing, sinceMs: number): Promise<void> {
    const { options } = this.#context;
    const countMax = Math.max(0, Math.min(PAST_EVENTS_MAX, options.ringCapacity) - ring.size);
    const events = await readPast(this.#context, { through: ring.start, countMax, sinceMs });
    for (const event of events.toReversed()) ring.prepend(this.#toEntry(event));
  }

  #frameFromLog(request: FrameRequest): FrameResult {
    const page = this.reader.cached(request.scanned);
    if (page === undefined) {
      return { kind: "unread" };
    }
    if (page.verdict !== "continue") {
      return { kind: "reset", at: page.head, reason: page.verdict };
    }
    const entries = entriesAfter(page, request.scanned) ?? [];
    return {
      kind: "frame",
      frame: this.#sharedFrame(request, { entries, through: page.through }),
    };
  }

  #sharedFrame(
    request: FrameRequest,
    batch: { readonly entries: readonly RingEntry[]; readonly through: Revision },
  ): EventFrame {
    return this.#frames.get(request, batch.through, () => {
      this.#context.counters.framesAssembled += 1;
      return assembleFrame(
        { announced: request.announced, filter: request.filter, ...batch },
        this.#context.codec,
      );
    });
  }

  #ingest(result: PullResult): PullUpdate {
    if (result.verdict === "behind") {
      throw new StoreBehindError(
        `Cannot follow partition ${this.partition}: its log now ends before a revision that ` +
          "was already read",
      );
    }
    this.#evictExpired();
    const before = this.#ring?.head;
    const ring = this.#extend(result);
    this.#logHead = laterRevision(result.head, ring.head);
    this.#pulledAtMs = this.#context.clock.monotonicMs();
    if (before === undefined || compareRevisions(before, ring.head) !== 0) {
      this.#context.onUpdate();
    }
    return { head: result.head, hasMore: compareRevisions(ring.head, result.head) < 0 };
  }

  /**
   * Forgets events that are older than the log's retention, so that no client is sent a name that
   * the store has deleted. A wrong clock is harmless, because the store then decides.
   */
  #evictExpired(): void {
    const { clock, options } = this.#context;
    const dueMs = clock.wallMs() - options.logRetentionMs;
    this.#groupEvents?.evict(clock.wallMs() - GROUP_EVENTS_MS, options.ringCapacity);
    const hasEvictedPages = this.reader.evictUpTo(dueMs);
    if (this.#ring?.evictUpTo(dueMs) === true || hasEvictedPages) this.#frames = new FrameCache();
  }

  #extend(result: PullResult): EventRing {
    const ring = this.#ring;
    if (ring === undefined) {
      this.#ring = new EventRing(this.#context.options.ringCapacity, result.head);
      this.#groupEvents = new GroupEvents(this.#context.log, result.head);
      return this.#ring;
    }
    const { verdict, events, through, head } = result;
    // This instance's writes may have extended the buffer while the pull was in flight.
    const continues =
      verdict === "continue" && this.#append(ring, events) && ring.hasReached(through);
    if (!continues) this.#restart(ring, verdict === "continue" ? through : head);
    return ring;
  }

  /** Appends the events that the buffer lacks. Stops and returns false at a gap. */
  #append(ring: EventRing, events: readonly RevocationEvent[]): boolean {
    for (const event of events) {
      if (ring.hasReached(event.revision)) continue;
      if (!ring.isNextRevision(event.revision)) return false;
      ring.append(this.#toEntry(event));
      this.#groupEvents?.append(event);
    }
    return true;
  }

  #restart(ring: EventRing, at: Revision): void {
    this.#context.counters.restarts += 1;
    this.reader.clear();
    ring.restart(at);
    this.#pastLoad = undefined;
    this.#groupEvents = new GroupEvents(this.#context.log, at);
  }

  #toEntry(event: RevocationEvent): RingEntry {
    this.#context.counters.eventsEncoded += 1;
    return {
      revision: event.revision,
      atMs: event.atMs,
      tenantId: event.tenantId === "" ? undefined : event.tenantId,
      bytes: this.#context.codec.encodeEvent(event),
    };
  }
}
