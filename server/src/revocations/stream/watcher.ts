import { Alarm } from "../../base/alarm.ts";
import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../session/revision.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import type { RevocationHub } from "../log/revocation-hub.ts";
import type { Coverage } from "../log/tenant-filter.ts";
import type { WatchCodec } from "../log/watch-codec.ts";
import type { WatchOptions } from "../log/watch-options.ts";
import { nextMessage, type NextStep } from "./next-message.ts";
import { nextDeadlineMs, passedDeadline } from "./stream-deadlines.ts";
import type { StreamPacer } from "./stream-pacer.ts";
import {
  requestReconnect,
  changeCursors,
  closeStream,
  createStreamState,
  type CursorChange,
  finishReading,
  finishWriting,
  joinAtStart,
  positionOf,
  startWriting,
  type StreamMessage,
  type StreamState,
} from "./stream-state.ts";
import type {
  CloseCause,
  WatcherIdentity,
  WatcherState,
  WatchSink,
  WatchStart,
} from "./watcher-types.ts";

/*
 * Serves one subscriber of the revocation log.
 *
 * A queue per watcher would have to be bounded, so it would have to drop events or end the stream
 * when full, and a thousand stalled clients would hold a thousand queues. Instead, a watcher is
 * only a cursor per partition. It takes its next message from data that all watchers share, and
 * advances its cursors once the transport has accepted the message. At most one message is in
 * flight, so a client that stops reading costs only its cursors and one message (I16). It is
 * disconnected after L without progress.
 *
 * If a cursor is older than the ring buffer, its events are read from the store, which also decides
 * whether the cursor can resume or must be reset. These reads never block other partitions, so a
 * frozen partition affects only its own lease (F-17).
 *
 * The decisions are in `next-message.ts` and `stream-deadlines.ts`, and the state is in
 * `stream-state.ts`. This class adds the clock, the transport and the store.
 */

/** The dependencies that all watchers of an authority instance share. */
export interface WatcherContext {
  readonly hub: RevocationHub;
  readonly clock: Clock;
  readonly codec: WatchCodec;
  readonly options: WatchOptions;
}

/** The server's side of one stream. */
export class Watcher {
  readonly identity: WatcherIdentity;
  readonly #context: WatcherContext;
  readonly #pacer: StreamPacer;
  readonly #deploymentId: string;
  readonly #tenantCoverage: Coverage;
  readonly #sink: WatchSink;
  readonly #state: StreamState;
  readonly #deadlineAlarm: Alarm;
  #resumeWriteLoop: (() => void) | undefined;
  #mustReportStoreOutage = false;

  /** `watchStart.ageJitter`, from 0 to 1, shortens the maximum age by up to 10 %. */
  constructor(
    context: WatcherContext & { readonly pacer: StreamPacer },
    watchStart: WatchStart & { readonly ageJitter: number },
    sink: WatchSink,
  ) {
    const { clock, options } = context;
    this.identity = watchStart.identity;
    this.#context = context;
    this.#pacer = context.pacer;
    this.#tenantCoverage = watchStart.filter.coverage;
    this.#deploymentId = watchStart.deploymentId;
    this.#sink = sink;
    this.#deadlineAlarm = new Alarm(clock, () => {
      this.#onAlarm();
    });
    this.#state = createStreamState({
      filter: watchStart.filter,
      position: watchStart.position,
      maxStalenessMs: options.maxStalenessMs,
      hasSparseProgress: watchStart.hasSparseProgress,
      ageAtMs: clock.monotonicMs() + options.watchAgeMaxMs * (1 - watchStart.ageJitter / 10),
    });
  }

  /** The state that operators are shown. */
  get state(): WatcherState {
    const { phase, cursors } = this.#state;
    switch (phase.kind) {
      case "closed":
        return { state: "closed", cause: phase.cause };
      case "writing":
        return { state: "lagging", sinceMs: phase.sinceMs };
      case "opening":
      case "ready":
        return {
          state: cursors.some(({ kind }) => kind === "reading") ? "catching-up" : "live",
        };
    }
  }

  /** For each followed partition, the revision up to which the client was sent all of its events. */
  get position(): readonly Revision[] {
    return positionOf(this.#state.cursors, "scanned");
  }

  /**
   * Serves the stream until it ends, and returns the cause. Rejects with `StoreUnavailableError` if
   * no partition can be read at the start.
   */
  async run(): Promise<CloseCause> {
    const { hub, options } = this.#context;
    const unsubscribe = hub.onHeadChanged(() => {
      this.#wakeWriteLoop();
    });
    try {
      const heads = await hub.pullHeads(options.maxStalenessMs / 6);
      if (heads.size === 0) {
        throw new StoreUnavailableError(
          "Cannot open a watch stream: no partition could be read in time",
          "no",
        );
      }
      const partitionRings = [...heads.keys()].map(
        (partition) => [partition, hub.tails[partition]?.ring] as const,
      );
      joinAtStart(this.#state, new Map(partitionRings), this.#nowMs());
      return await this.#writeLoop();
    } finally {
      this.close("ended");
      unsubscribe();
    }
  }

  /** Tells the client to reconnect within `withinMs`, and ends the stream after that. */
  goaway(withinMs: number): void {
    if (requestReconnect(this.#state, withinMs, this.#nowMs())) {
      this.#deadlineAlarm.set(nextDeadlineMs(this.#state));
      this.#wakeWriteLoop();
    }
  }

  /** Asks the client to reconnect if its connection is too old, however young the stream is. */
  checkConnection(): void {
    if (this.#sink.isRetiring) this.goaway(this.#context.options.reconnectWithinMs);
  }

  /** Sends a Progress message without ranges, which prompts the client to probe this instance. */
  reportStoreLost(): void {
    this.#mustReportStoreOutage = true;
    this.#wakeWriteLoop();
  }

  /** Ends the stream. Only the first cause counts. */
  close(cause: CloseCause): void {
    if (closeStream(this.#state, cause)) {
      this.#deadlineAlarm.cancel();
      this.#sink.release();
      this.#wakeWriteLoop();
    }
  }

  #nowMs(): number {
    return this.#context.clock.monotonicMs();
  }

  async #writeLoop(): Promise<CloseCause> {
    let skipsPacing = false;
    for (;;) {
      const pacingWait = skipsPacing ? undefined : this.#pacer.admit();
      if (pacingWait !== undefined) await pacingWait;
      const { phase } = this.#state;
      if (phase.kind === "closed") {
        return phase.cause;
      }
      const nextStep = this.#nextStep();
      // Skip the queue after a Progress. Otherwise a long wait would make the next Progress due,
      // and events would never be sent.
      skipsPacing = nextStep.kind === "write" && nextStep.message.kind === "progress";
      if (nextStep.kind === "write") {
        await this.#write(nextStep.message);
      } else {
        this.#deadlineAlarm.set(Math.min(nextStep.untilMs, nextDeadlineMs(this.#state)));
        await new Promise<void>((resolve) => {
          this.#resumeWriteLoop = resolve;
        });
      }
    }
  }

  #nextStep(): NextStep {
    if (this.#mustReportStoreOutage && this.#state.phase.kind === "ready") {
      this.#mustReportStoreOutage = false;
      return { kind: "write", message: { kind: "progress", ranges: [] }, changes: [] };
    }
    const nextStep = nextMessage(this.#state, this.#context.hub.tails, this.#nowMs());
    changeCursors(this.#state, nextStep.changes, this.#nowMs());
    for (const change of nextStep.changes) {
      this.#onCursorChange(change);
    }
    return nextStep;
  }

  #onCursorChange({ partition, cursor }: CursorChange): void {
    if (cursor.kind === "reading") {
      this.#readLog(partition, cursor.scanned);
    } else if (cursor.kind === "reset") {
      this.#context.hub.counters.resets[cursor.reason] += 1;
    }
  }

  #readLog(partition: number, from: Revision): void {
    this.#context.hub.tails[partition]?.reader.read(from, this.identity.caller).then(
      () => {
        this.#onLogRead(partition, undefined);
      },
      () => {
        // The store is unreachable or behind. That is not the client's fault, so retry the read.
        this.#onLogRead(partition, this.#nowMs());
      },
    );
  }

  #onLogRead(partition: number, failedAtMs: number | undefined): void {
    finishReading(this.#state, partition, failedAtMs);
    this.#wakeWriteLoop();
  }

  async #write(message: StreamMessage): Promise<void> {
    startWriting(this.#state, message, this.#nowMs());
    this.#deadlineAlarm.set(nextDeadlineMs(this.#state));
    if (await this.#sink.write(this.#encode(message))) {
      finishWriting(this.#state, this.#nowMs());
    } else {
      this.close("ended");
    }
  }

  #encode(message: StreamMessage): Uint8Array {
    const { codec, options } = this.#context;
    switch (message.kind) {
      case "opened":
        return codec.opened({
          position: message.position,
          deploymentId: this.#deploymentId,
          maxStalenessMs: options.maxStalenessMs,
          coverage: this.#tenantCoverage,
        });
      case "batch":
        return codec.join(message.parts.map(({ bytes }) => bytes));
      case "progress":
        return codec.progress(message.ranges);
      case "reset":
        return codec.reset(message);
      case "goaway":
        return codec.goaway(message.withinMs);
    }
  }

  #wakeWriteLoop(): void {
    this.#resumeWriteLoop?.();
    this.#resumeWriteLoop = undefined;
  }

  #onAlarm(): void {
    const deadline = passedDeadline(this.#state, this.#nowMs());
    if (deadline === "aged") {
      this.goaway(this.#context.options.reconnectWithinMs);
    } else if (deadline !== undefined) {
      this.close(deadline);
    }
    if (this.#state.phase.kind !== "closed") {
      this.#deadlineAlarm.set(nextDeadlineMs(this.#state));
    }
    this.#wakeWriteLoop();
  }
}
