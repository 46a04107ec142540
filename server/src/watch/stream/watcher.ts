import { Alarm } from "../../base/alarm.js";
import type { Clock } from "../../base/clock.js";
import type { Revision } from "../../session/revision.js";
import { StoreUnavailableError } from "../../store/store-error.js";
import type { RevocationHub } from "../tail/revocation-hub.js";
import type { Coverage } from "../tail/tenant-filter.js";
import type { WatchCodec } from "../tail/watch-codec.js";
import type { WatchOptions } from "../tail/watch-options.js";
import { nextMessage, type NextStep } from "./next-message.js";
import { nextDeadlineMs, passedDeadline } from "./stream-deadlines.js";
import type { StreamMessage } from "./stream-message.js";
import type { StreamPacer } from "./stream-pacer.js";
import {
  askToReconnect,
  changeCursors,
  closeStream,
  createStreamState,
  type CursorChange,
  finishReading,
  finishWriting,
  joinAtStart,
  startWriting,
  type StreamState,
  announcedPosition,
} from "./stream-state.js";
import type { WatchSink } from "./watch-sink.js";
import type { CloseCause, WatcherIdentity, WatcherState, WatchStart } from "./watcher-state.js";

/*
 * Serves one subscriber of the log.
 *
 * The obvious way is a queue for each watcher, filled as events commit. A queue
 * must be bounded, and then a full one has to drop events or end the stream,
 * and a thousand clients that stopped reading hold a thousand queues. Here a
 * watcher is a cursor for each partition and nothing else. It takes the next
 * message from what all watchers share, hands it to the transport, and moves
 * its cursor when the transport has taken it. There is at most one message
 * under way, so a client that does not read costs its cursors and one
 * message (I16), and after L without progress it is cut.
 *
 * A cursor that has left the ring is read from the log, where the resume table
 * decides whether it goes on or is reset. Such reads never make the other
 * partitions wait: a frozen one lapses alone (F-17).
 *
 * The decisions are in `next-message.ts` and `stream-deadlines.ts`, and the state
 * in `stream-state.ts`. This class adds the clock, the transport and the store.
 */

/** The parts that all watchers of a replica share. */
export interface WatcherEnvironment {
  readonly hub: RevocationHub;
  readonly clock: Clock;
  readonly codec: WatchCodec;
  readonly options: WatchOptions;
}

/** The server's side of one stream. */
export class Watcher {
  readonly identity: WatcherIdentity;
  readonly #environment: WatcherEnvironment;
  readonly #pacer: StreamPacer;
  readonly #deploymentId: string;
  readonly #coverage: Coverage;
  readonly #sink: WatchSink;
  readonly #state: StreamState;
  readonly #alarm: Alarm;
  #resume: (() => void) | undefined;

  /** @param ageShare 0 to 1: the part of the tenth that ages may differ by which is taken off. */
  constructor(
    environment: WatcherEnvironment & { readonly pacer: StreamPacer },
    start: WatchStart & { readonly ageShare: number },
    sink: WatchSink,
  ) {
    const { clock, options } = environment;
    this.identity = start.identity;
    this.#environment = environment;
    this.#pacer = environment.pacer;
    this.#coverage = start.filter.coverage;
    this.#deploymentId = start.deploymentId;
    this.#sink = sink;
    this.#alarm = new Alarm(clock, () => {
      this.#onAlarm();
    });
    this.#state = createStreamState({
      filter: start.filter,
      position: start.position,
      maxStalenessMs: options.maxStalenessMs,
      ageAtMs: clock.monotonicMs() + options.watchAgeMaxMs * (1 - start.ageShare / 10),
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

  /** The places that the client has been told, for each partition it follows. */
  get position(): readonly Revision[] {
    return announcedPosition(this.#state.cursors);
  }

  /**
   * Serves the stream until it ends, and returns the cause. Rejects with
   * `StoreUnavailableError` where no partition could be read at the start.
   */
  async run(): Promise<CloseCause> {
    const { hub, options } = this.#environment;
    const unsubscribe = hub.onPublish(() => {
      this.#wake();
    });
    try {
      const heads = await hub.headsAfterNow(options.maxStalenessMs / 6);
      if (heads.size === 0) {
        throw new StoreUnavailableError(
          "Cannot open a watch stream: no partition could be read in time",
          "no",
        );
      }
      const rings = [...heads.keys()].map(
        (partition) => [partition, hub.tails[partition]?.ring] as const,
      );
      joinAtStart(this.#state, new Map(rings), this.#nowMs());
      return await this.#follow();
    } finally {
      this.close("ended");
      unsubscribe();
    }
  }

  /** Tells the client to reconnect within `withinMs`, and ends the stream after that. */
  goaway(withinMs: number): void {
    if (askToReconnect(this.#state, withinMs, this.#nowMs())) {
      this.#alarm.set(nextDeadlineMs(this.#state));
      this.#wake();
    }
  }

  /** Ends the stream. Only the first cause counts. */
  close(cause: CloseCause): void {
    if (closeStream(this.#state, cause)) {
      this.#alarm.cancel();
      this.#sink.release();
      this.#wake();
    }
  }

  #nowMs(): number {
    return this.#environment.clock.monotonicMs();
  }

  /** The write loop. */
  async #follow(): Promise<CloseCause> {
    let keepsTurn = false;
    for (;;) {
      const turn = keepsTurn ? undefined : this.#pacer.admit();
      if (turn !== undefined) await turn;
      const { phase } = this.#state;
      if (phase.kind === "closed") {
        return phase.cause;
      }
      const step = this.#nextStep();
      // After a long wait in the queue Progress would be due again, and news would never go out.
      keepsTurn = step.kind === "say" && step.message.kind === "progress";
      if (step.kind === "say") {
        await this.#write(step.message);
      } else {
        this.#alarm.set(Math.min(step.untilMs, nextDeadlineMs(this.#state)));
        await new Promise<void>((resolve) => {
          this.#resume = resolve;
        });
      }
    }
  }

  #nextStep(): NextStep {
    const { hub, options } = this.#environment;
    // A stream may open late on an old connection, so its own age says nothing of that. Asked
    // before every message, and so at least with every Progress.
    if (this.#sink.isRetiring) {
      this.goaway(options.reconnectWithinMs);
    }
    const step = nextMessage(this.#state, hub.tails, this.#nowMs());
    changeCursors(this.#state, step.changes, this.#nowMs());
    for (const change of step.changes) {
      this.#followUp(change);
    }
    return step;
  }

  #followUp({ partition, cursor }: CursorChange): void {
    if (cursor.kind === "reading") {
      this.#read(partition, cursor.scanned);
    } else if (cursor.kind === "reset") {
      this.#environment.hub.counters.resets[cursor.reason] += 1;
    }
  }

  #read(partition: number, from: Revision): void {
    this.#environment.hub.tails[partition]?.readLog(from, this.identity.caller).then(
      () => {
        this.#onRead(partition, undefined);
      },
      () => {
        // The store is away or behind. Neither is the client's doing: try again.
        this.#onRead(partition, this.#nowMs());
      },
    );
  }

  #onRead(partition: number, failedAtMs: number | undefined): void {
    finishReading(this.#state, partition, failedAtMs);
    this.#wake();
  }

  async #write(message: StreamMessage): Promise<void> {
    startWriting(this.#state, message, this.#nowMs());
    this.#alarm.set(nextDeadlineMs(this.#state));
    if (await this.#sink.write(this.#encode(message))) {
      finishWriting(this.#state, this.#nowMs());
    } else {
      this.close("ended");
    }
  }

  #encode(message: StreamMessage): Uint8Array {
    const { codec, options } = this.#environment;
    switch (message.kind) {
      case "opened":
        return codec.opened({
          position: message.position,
          deploymentId: this.#deploymentId,
          maxStalenessMs: options.maxStalenessMs,
          coverage: this.#coverage,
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

  #wake(): void {
    this.#resume?.();
    this.#resume = undefined;
  }

  #onAlarm(): void {
    const passed = passedDeadline(this.#state, this.#nowMs());
    if (passed === "aged") {
      this.goaway(this.#environment.options.reconnectWithinMs);
    } else if (passed !== undefined) {
      this.close(passed);
    }
    if (this.#state.phase.kind !== "closed") {
      this.#alarm.set(nextDeadlineMs(this.#state));
    }
    this.#wake();
  }
}
