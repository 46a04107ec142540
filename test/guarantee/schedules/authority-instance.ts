import type { SyncReply, WatchMessage } from "#client/base/event.ts";
import type { ValidationReply } from "#client/base/session.ts";
import type { PendingSync } from "#client/cache/log-follower.ts";
import { fromSyncResponse, fromWatchResponse } from "#client/transport/revocation-messages.ts";
import { fromUpdateResponse, fromValidateResponse } from "#client/transport/session-messages.ts";
import type { Clock } from "#server/base/clock.ts";
import { KeyedMutex } from "#server/base/keyed-mutex.ts";
import { PartitionTail, type TailCounters } from "#server/revocations/log/partition-tail.ts";
import type { TenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { resolveWatchOptions } from "#server/revocations/log/watch-options.ts";
import { nextMessage, type NextStep } from "#server/revocations/stream/next-message.ts";
import {
  changeCursors,
  createStreamState,
  finishReading,
  finishWriting,
  joinAtStart,
  startWriting,
  type StreamMessage,
  type StreamState,
} from "#server/revocations/stream/stream-state.ts";
import { buildPastEvents, floorsOf } from "#server/revocations/sync/past-events.ts";
import { buildSyncResult } from "#server/revocations/sync/sync-result.ts";
import { encodeSyncResponse, eventCodec, toWireTimes } from "#server/rpc/wire/event-codec.ts";
import {
  encodeRejection,
  encodeValidateReply,
  validationAfterUpdate,
} from "#server/rpc/wire/validate-reply.ts";
import type { RevocationEvent } from "#server/session/event.ts";
import type { Revision } from "#server/session/revision.ts";
import { sessionOf } from "#server/store/codec/session-codec.ts";
import type { MemoryPartition } from "#server/store/memory/partition/memory-partition.ts";
import type { PullResult, RevocationLog } from "#server/store/revocation-log.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";
import {
  SyncRevocationsResponse,
  UpdateSessionResponse,
  ValidateSessionResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";

import { byPartition } from "../../unit/server/revocations/scripted-log.ts";
import { L_MS, PARTITIONS } from "./constants.ts";
import type { Primary } from "./primary.ts";
import { validate } from "./store-operations.ts";
import { createClock, type SimulatedTime } from "./time.ts";
import type { TokenTruth } from "./tokens.ts";

/** Shared, because creating an error is expensive. */
const UNREACHABLE = new StoreUnavailableError("Cannot read the log: it is unreachable", "no");
const DEPLOYMENT = "d";
const OPTIONS = resolveWatchOptions({
  maxStalenessMs: L_MS,
  // Small, so that streams also read from the log.
  ringCapacity: 3,
  syncPullSpacingMs: 0,
});

/**
 * One authority instance: the real log tails, streams, responses and encoding, without a network or
 * timers. It knows only the part of the log that it has pulled.
 */
export class AuthorityInstance {
  readonly counters: TailCounters = {
    pulls: 0,
    pullsFailed: 0,
    eventsEncoded: 0,
    framesAssembled: 0,
    restarts: 0,
    resets: { "too-old": 0, "history-forked": 0 },
  };
  readonly tails: readonly PartitionTail[];
  /** The partition whose log reads currently fail. */
  unreadable: number | undefined;
  readonly #clock: Clock;
  readonly #primaries: Primary[];
  readonly #delegationKeys: string[];
  /** The revocations that it wrote or read, by event id, for replay after a failover. */
  readonly #remembered = new Map<string, RevocationEvent>();

  constructor(time: SimulatedTime, primaries: readonly Primary[], delegationKeys: string[]) {
    this.#delegationKeys = delegationKeys;
    this.#primaries = [...primaries];
    this.#clock = createClock(() => time.nowMs);
    this.tails = PARTITIONS.map((partition) => this.#follow(partition));
  }

  primary(partition: number): Primary {
    const primary = this.#primaries[partition];
    if (primary === undefined) throw new RangeError(`There is no partition ${partition}`);
    return primary;
  }

  /**
   * Switches to a new primary, and replays the revocations that it lacks before serving any
   * request. Returns the number of replayed events.
   */
  moveTo(partition: number, primary: Primary): number {
    this.#primaries[partition] = primary;
    const lost = [...this.#remembered.values()].filter(
      ({ eventId, revision }) => revision.partition === partition && !primary.has(eventId),
    );
    primary.replay(lost);
    // An event that would have no effect is not replayed.
    return lost.filter(({ eventId }) => primary.has(eventId)).length;
  }

  /** Changes a partition's data, remembers the resulting revocations and buffers the events. */
  change<T>(partition: number, apply: (data: MemoryPartition) => T): T {
    const primary = this.primary(partition);
    const before = primary.data.log.head;
    const result = primary.change(apply);
    const { events } = primary.pull(before, 1);
    this.#remember(events);
    this.tails[partition]?.appendWritten(events);
    return result;
  }

  /** Returns undefined if the call fails because the token's key was removed (P-148). */
  validate(partition: number, token: TokenTruth, tenantId: string): ValidationReply | undefined {
    const leftMs = token.expiresAtMs - this.#clock.wallMs();
    if (leftMs > 0 && token.keyRemovedAtMs < Infinity) return undefined;
    const response = validate(this.primary(partition).data, token, tenantId);
    const verified = token.tokenFamily && { validForMs: leftMs, key: token.key };
    const caching = { maxStalenessMs: L_MS, cacheable: true, verified };
    const bytes =
      leftMs > 0
        ? encodeValidateReply(response, caching)
        : encodeRejection("expired-absolute", L_MS);
    return fromValidateResponse(ValidateSessionResponse.decode(bytes), { followed: undefined });
  }

  /**
   * No Sync waits for a poll, because this instance has no timer.
   *
   * Called by `buildSyncResult`.
   */
  pollHeads(): undefined {
    return undefined;
  }

  /** Serves a Sync. `isTruncated` simulates more events than fit in one response. */
  async sync(
    { position, lookBack }: PendingSync,
    { filter, isTruncated }: { readonly filter: TenantFilter; readonly isTruncated: boolean },
  ): Promise<SyncReply> {
    const response = await buildSyncResult(
      { hub: this, clock: this.#clock, maxStalenessMs: L_MS },
      { identity: { caller: "" }, position: byPartition(position), filter },
    );
    const past =
      lookBack &&
      (await buildPastEvents(
        { hub: this, clock: this.#clock },
        {
          floors: floorsOf(lookBack, byPartition(position), response.heads),
          filter,
          sinceMs: -Infinity,
          waitMaxMs: L_MS,
        },
      ));
    const bytes = encodeSyncResponse(response, {
      past,
      deploymentId: DEPLOYMENT,
      maxStalenessMs: L_MS,
      delegationKeys: this.#delegationKeys,
      signedSessions: toWireTimes(this.#primaries.map(({ data }) => data.now())),
    });
    const reply = fromSyncResponse(SyncRevocationsResponse.decode(bytes));
    return isTruncated ? truncate(reply) : reply;
  }

  /** Opens a stream. The next `drain` returns its first messages. */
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

  async pull(): Promise<void> {
    await Promise.allSettled(this.tails.map(async (tail) => await tail.puller.freshHead()));
  }

  /** Returns the stream's unsent messages, up to the end of what this instance has pulled. */
  async drain(state: StreamState): Promise<readonly WatchMessage[]> {
    const messages: WatchMessage[] = [];
    for (;;) {
      const nowMs = this.#clock.monotonicMs();
      const step = nextMessage(state, this.tails, nowMs);
      changeCursors(state, step.changes, nowMs);
      const hasRead = await this.#read(state, step);
      if (step.kind === "write") {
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

  /** Reads events that have left the ring buffer, for the cursors that need them. */
  async #read(state: StreamState, { changes }: NextStep): Promise<boolean> {
    let hasRead = false;
    for (const { partition, cursor } of changes) {
      if (cursor.kind !== "reading") continue;
      const tail = this.tails[partition];
      const read = tail?.reader.read(cursor.scanned, "").then(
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
      pastReads: new KeyedMutex(),
      onUpdate: () => undefined,
    });
  }

  #readLog(partition: number, from: Revision | undefined, limit: number): PullResult {
    if (this.unreadable === partition) throw UNREACHABLE;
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

/** Returns the validation in an update's response, as the client decodes it. */
export function carriedValidationOf(
  result: Parameters<typeof validationAfterUpdate>[0],
): ValidationReply | undefined {
  const validation = validationAfterUpdate(result, { maxStalenessMs: L_MS, allowsCaching: true });
  const response = UpdateSessionResponse.create({ session: sessionOf(result.record), validation });
  return fromUpdateResponse(response).validation;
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

/** Keeps only the first event of each partition, like a response that reached its size limit. */
function truncate(reply: SyncReply): SyncReply {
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
