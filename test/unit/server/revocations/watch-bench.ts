import { RevocationHub } from "#server/revocations/log/revocation-hub.ts";
import { createTenantFilter } from "#server/revocations/log/tenant-filter.ts";
import { resolveWatchOptions, type WatchOptions } from "#server/revocations/log/watch-options.ts";
import { WatcherRegistry } from "#server/revocations/stream/watcher-registry.ts";
import type { CloseCause, WatchSink } from "#server/revocations/stream/watcher-types.ts";
import { buildSyncResult, type SyncResult } from "#server/revocations/sync/sync-result.ts";
import { eventCodec } from "#server/rpc/wire/event-codec.ts";
import type { Revision } from "#server/session/revision.ts";
import { type RevocationEvent, WatchRevocationsResponse } from "@coatcheck/proto";

import { ManualClock } from "../../../kit/time/manual-clock.ts";
import { byPartition, ScriptedLog } from "./scripted-log.ts";
import { StrictReader } from "./strict-reader.ts";

export const MAX_STALENESS_MS = 3000;

interface StreamOptions {
  readonly position?: readonly Revision[];
  readonly tenants?: readonly string[];
  readonly hasSparseProgress?: boolean;
}

/** The client's end of a stream, whose reads the test controls. */
export class ScriptedSink implements WatchSink {
  readonly messages: WatchRevocationsResponse[] = [];
  readonly sizes: number[] = [];
  /** If true, every write completes immediately. */
  reading = true;
  isRetiring = false;
  writesPending = 0;
  writesPendingMax = 0;
  #settle: ((isWritten: boolean) => void) | undefined;
  #isReleased = false;

  async write(message: Uint8Array): Promise<boolean> {
    if (this.#isReleased) return false;
    this.messages.push(WatchRevocationsResponse.decode(message));
    this.sizes.push(message.length);
    this.writesPending += 1;
    this.writesPendingMax = Math.max(this.writesPendingMax, this.writesPending);
    const isWritten = this.reading
      ? true
      : await new Promise<boolean>((resolve) => {
          this.#settle = resolve;
        });
    this.writesPending -= 1;
    return isWritten;
  }

  /** Completes the pending write. `reading` decides about the next one. */
  take(): void {
    this.#settle?.(true);
    this.#settle = undefined;
  }

  release(): void {
    this.#isReleased = true;
    this.#settle?.(false);
  }

  get isReleased(): boolean {
    return this.#isReleased;
  }

  /** Reads all messages so far, and throws if they violate a stream invariant. */
  read(): StrictReader {
    return new StrictReader().readAll(this.messages);
  }

  kinds(): string[] {
    return this.messages.map(({ body }) => body?.$case ?? "none");
  }

  events(): RevocationEvent[] {
    return this.messages.flatMap(({ body }) => (body?.$case === "batch" ? body.value.events : []));
  }

  eventIds(): string[] {
    return this.events().map(({ eventId }) => eventId);
  }
}

export class WatchBench {
  readonly clock = new ManualClock();
  readonly log: ScriptedLog;
  readonly hub: RevocationHub;
  readonly watchers: WatcherRegistry;
  readonly encoded = { events: 0, batches: 0 };
  readonly ends: CloseCause[] = [];
  listeners = 0;

  constructor(options: Partial<WatchOptions> = {}, log = new ScriptedLog()) {
    this.log = log;
    const codec: typeof eventCodec = {
      ...eventCodec,
      encodeEvent: (event) => {
        this.encoded.events += 1;
        return eventCodec.encodeEvent(event);
      },
      batch: (range, events) => {
        this.encoded.batches += 1;
        return eventCodec.batch(range, events);
      },
    };
    const context = {
      log,
      clock: this.clock,
      codec,
      options: resolveWatchOptions({
        maxStalenessMs: MAX_STALENESS_MS,
        // The manual clock would run ahead of streams that yield to the event loop.
        streamsPerTurnMin: Infinity,
        ...options,
      }),
    };
    this.hub = new RevocationHub(context);
    this.#countListeners();
    this.watchers = new WatcherRegistry({ ...context, hub: this.hub });
  }

  #countListeners(): void {
    const subscribe = this.hub.onHeadChanged.bind(this.hub);
    this.hub.onHeadChanged = (listener) => {
      const unsubscribe = subscribe(listener);
      this.listeners += 1;
      return () => {
        this.listeners -= 1;
        unsubscribe();
      };
    };
  }

  /** Starts the hub and lets its first pulls complete. */
  async start(): Promise<this> {
    this.hub.start();
    await this.pass(0);
    return this;
  }

  async pass(ms: number): Promise<void> {
    await this.clock.advanceAsync(ms);
    await this.clock.advanceAsync(0);
  }

  /** Opens a stream and waits for its first message. */
  async open(options: StreamOptions & { readonly reading?: boolean } = {}): Promise<ScriptedSink> {
    const sink = new ScriptedSink();
    sink.reading = options.reading ?? true;
    this.serve(sink, options);
    await this.pass(25);
    return sink;
  }

  startSync(
    position: readonly Revision[],
    tenants?: readonly string[],
    waitMaxMs = 0,
  ): Promise<SyncResult> {
    const filter = createTenantFilter(tenants);
    return buildSyncResult(
      { hub: this.hub, clock: this.clock, maxStalenessMs: MAX_STALENESS_MS },
      { identity: { caller: "a" }, position: byPartition(position), filter, waitMaxMs },
    );
  }

  /** Sends a Sync, and advances the clock as long as it waits for an unresponsive partition. */
  async sync(position: readonly Revision[], tenants?: readonly string[]): Promise<SyncResult> {
    const result = this.startSync(position, tenants);
    result.catch(() => undefined);
    await this.pass(MAX_STALENESS_MS / 6);
    return await result;
  }

  serve(
    sink: WatchSink,
    { position = [], tenants, hasSparseProgress = false }: StreamOptions = {},
  ): void {
    this.watchers
      .serve(
        {
          identity: { caller: "a", clientName: "test", instanceId: "1", sdkVersion: "0" },
          filter: createTenantFilter(tenants),
          position: byPartition(position),
          deploymentId: "deployment",
          hasSparseProgress,
        },
        sink,
      )
      .then(
        (cause) => this.ends.push(cause),
        () => this.ends.push("ended"),
      );
  }
}
