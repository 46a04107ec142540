import type { SyncReply, WatchMessage } from "#client/base/event.js";
import type { ValidationReply } from "#client/base/session.js";
import { fromSyncResponse, fromWatchResponse } from "#client/transport/revocation-messages.js";
import { fromValidateResponse } from "#client/transport/session-messages.js";
import type { Clock } from "#server/base/clock.js";
import { PartitionTail, type TailCounters } from "#server/revocations/log/partition-tail.js";
import type { TenantFilter } from "#server/revocations/log/tenant-filter.js";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.js";
import { nextMessage, type NextStep } from "#server/revocations/stream/next-message.js";
import {
  changeCursors,
  createStreamState,
  finishReading,
  finishWriting,
  joinAtStart,
  startWriting,
  type StreamMessage,
  type StreamState,
} from "#server/revocations/stream/stream-state.js";
import { buildSyncResult } from "#server/revocations/sync/sync-result.js";
import { encodeSyncResponse, eventCodec } from "#server/rpc/wire/event-codec.js";
import { encodeValidateReply } from "#server/rpc/wire/validate-reply.js";
import type { RevocationEvent } from "#server/session/event.js";
import type { Revision } from "#server/session/revision.js";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.js";
import { validateSession } from "#server/store/memory/validate-session.js";
import type { PullResult, RevocationLog } from "#server/store/revocation-log.js";
import { StoreUnavailableError } from "#server/store/store-error.js";
import {
  SyncRevocationsResponse,
  ValidateSessionResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";

import { L_MS, PARTITIONS } from "./constants.js";
import type { Primary } from "./primary.js";
import { createClock, type WorldTime } from "./time.js";

/** A session that is asked about. */
interface Asked {
  readonly sessionId: string;
  readonly digest: string;
  readonly tenantId: string;
}

/** One for all: to make an error is dear. */
const AWAY = new StoreUnavailableError("Cannot read the log: it is away", "no");
const DEPLOYMENT = "d";
const OPTIONS = resolveWatchOptions({
  maxStalenessMs: L_MS,
  // Few, so that streams read the log as well.
  ringCapacity: 3,
  syncPullSpacingMs: 0,
});

/**
 * One replica of the authority: the shipped tails, streams, answers and their encoding, without a
 * network and without timers. It knows of the log what it has pulled.
 */
export class Replica {
  readonly counters: TailCounters = {
    pulls: 0,
    pullsFailed: 0,
    eventsEncoded: 0,
    framesAssembled: 0,
    restarts: 0,
    resets: { "too-old": 0, "history-forked": 0 },
  };
  readonly tails: readonly PartitionTail[];
  /** The partition whose log cannot be read at the moment. */
  unreadable: number | undefined;
  readonly #clock: Clock;
  readonly #primaries: Primary[];
  /** The revocations that it caused or read, by event id. It says them again after a failover. */
  readonly #remembered = new Map<string, RevocationEvent>();

  constructor(time: WorldTime, primaries: readonly Primary[]) {
    this.#primaries = [...primaries];
    this.#clock = createClock(() => time.nowMs);
    this.tails = PARTITIONS.map((partition) => this.#follow(partition));
  }

  /** The primary that it reaches for a partition. */
  primary(partition: number): Primary {
    const primary = this.#primaries[partition];
    if (primary === undefined) throw new RangeError(`There is no partition ${partition}`);
    return primary;
  }

  /**
   * Goes over to another primary, and says again what that one lacks before it answers anything.
   * Returns the number of events.
   */
  moveTo(partition: number, primary: Primary): number {
    this.#primaries[partition] = primary;
    const lost = [...this.#remembered.values()].filter(
      ({ eventId, revision }) => revision.partition === partition && !primary.has(eventId),
    );
    primary.sayAgain(lost);
    // An event that would change nothing is not said.
    return lost.filter(({ eventId }) => primary.has(eventId)).length;
  }

  /** Changes the data of a partition, and remembers what that has ended. */
  change<T>(partition: number, apply: (data: MemoryPartition) => T): T {
    const primary = this.primary(partition);
    const before = primary.data.log.head;
    const result = primary.change(apply);
    this.#remember(primary.pull(before, 1).events);
    return result;
  }

  validate(partition: number, { sessionId, digest, tenantId }: Asked): ValidationReply {
    const answer = validateSession(this.primary(partition).data, {
      sessionId,
      tokenDigest: digest,
      tenantId,
      touch: false,
      audienceClientIds: [],
      binding: undefined,
      requirements: undefined,
      minRevision: undefined,
    });
    const bytes = encodeValidateReply(answer, { maxStalenessMs: L_MS, cacheable: true });
    return fromValidateResponse(ValidateSessionResponse.decode(bytes), { followed: undefined });
  }

  /** Answers a Sync. `isFull`: there are more events than one answer holds. */
  async sync(
    position: readonly Revision[],
    { filter, isFull }: { readonly filter: TenantFilter; readonly isFull: boolean },
  ): Promise<SyncReply> {
    const answer = await buildSyncResult(
      { hub: this, clock: this.#clock, maxStalenessMs: L_MS },
      { identity: { caller: "" }, position: byPartition(position), filter },
    );
    const bytes = encodeSyncResponse(answer, { deploymentId: DEPLOYMENT, maxStalenessMs: L_MS });
    const reply = fromSyncResponse(SyncRevocationsResponse.decode(bytes));
    return isFull ? cutShort(reply) : reply;
  }

  /** Opens a stream. Its first messages come with the next `talk`. */
  async open(position: readonly Revision[], filter: TenantFilter): Promise<StreamState> {
    const state = createStreamState({
      filter,
      position: byPartition(position),
      maxStalenessMs: L_MS,
      ageAtMs: Infinity,
    });
    await this.pull();
    const rings = this.tails.map(({ partition, ring }) => [partition, ring] as const);
    joinAtStart(state, new Map(rings), this.#clock.monotonicMs());
    return state;
  }

  /** Reads the news of every partition. */
  async pull(): Promise<void> {
    await Promise.allSettled(this.tails.map(async (tail) => await tail.freshHead()));
  }

  /** Says everything that a stream has not been told of what this replica has pulled. */
  async talk(state: StreamState): Promise<readonly WatchMessage[]> {
    const messages: WatchMessage[] = [];
    for (;;) {
      const nowMs = this.#clock.monotonicMs();
      const step = nextMessage(state, this.tails, nowMs);
      changeCursors(state, step.changes, nowMs);
      const hasRead = await this.#read(state, step);
      if (step.kind === "say") {
        startWriting(state, step.message, nowMs);
        const bytes = encode(step.message);
        const message = fromWatchResponse(WatchRevocationsResponse.decode(bytes));
        if (message !== undefined) messages.push(message);
        finishWriting(state, nowMs);
      } else if (!hasRead) {
        return messages;
      }
    }
  }

  /** Reads what has left the ring, for the cursors that wait for it. */
  async #read(state: StreamState, { changes }: NextStep): Promise<boolean> {
    let hasRead = false;
    for (const { partition, cursor } of changes) {
      if (cursor.kind !== "reading") continue;
      const tail = this.tails[partition];
      const read = tail?.readLog(cursor.scanned, "").then(
        () => undefined,
        () => this.#clock.monotonicMs(),
      );
      finishReading(state, partition, await read);
      hasRead = true;
    }
    return hasRead;
  }

  #follow(partition: number): PartitionTail {
    const pull: RevocationLog["pull"] = async (_, from, limit) =>
      await Promise.resolve(this.#readLog(partition, from, limit));
    const log: RevocationLog = { pull, pullHistory: pull, onNotification: () => () => undefined };
    return new PartitionTail(partition, {
      log,
      clock: this.#clock,
      codec: eventCodec,
      options: OPTIONS,
      counters: this.counters,
      onUpdate: () => undefined,
    });
  }

  #readLog(partition: number, from: Revision | undefined, limit: number): PullResult {
    if (this.unreadable === partition) throw AWAY;
    const result = this.primary(partition).pull(from, limit);
    this.#remember(result.events);
    return result;
  }

  #remember(events: readonly RevocationEvent[]): void {
    for (const event of events) {
      if (event.kind === "revoked") this.#remembered.set(event.eventId, event);
    }
  }
}

function byPartition(position: readonly Revision[]): ReadonlyMap<number, Revision> {
  return new Map(position.map((revision) => [revision.partition, revision]));
}

function encode(message: StreamMessage): Uint8Array {
  switch (message.kind) {
    case "opened":
      return eventCodec.opened({
        position: message.position,
        deploymentId: DEPLOYMENT,
        maxStalenessMs: L_MS,
      });
    case "batch":
      return eventCodec.join(message.parts.map(({ bytes }) => bytes));
    case "progress":
      return eventCodec.progress(message.ranges);
    case "reset":
      return eventCodec.reset(message);
    case "goaway":
      return eventCodec.goaway(message.withinMs);
  }
}

/** Leaves out all but the first event of each partition, as an answer that is full does. */
function cutShort(reply: SyncReply): SyncReply {
  const first = PARTITIONS.flatMap(
    (partition) => reply.events.find(({ revision }) => revision.partition === partition) ?? [],
  );
  const ranges = reply.ranges.map(({ fromExclusive, through }) => {
    const { partition } = through;
    const event = first.find(({ revision }) => revision.partition === partition);
    return { fromExclusive, through: event?.revision ?? through };
  });
  return { ...reply, ranges, events: first };
}
