import { Alarm } from "../../base/alarm.ts";
import type { Clock } from "../../base/clock.ts";
import type { Revision } from "../../session/revision.ts";
import type { PullResult } from "../../store/revocation-log.ts";
import { StoreUnavailableError } from "../../store/store-error.ts";
import {
  servingPull,
  isStalled,
  nextQueue,
  NO_PULLS,
  type PullQueue,
  type PullQueueEvent,
  pullInFlight,
} from "./pull-queue.ts";

/** The outcome of one successful pull. */
export interface PullUpdate {
  readonly head: Revision;
  /** True if the log has more events than this pull returned. */
  readonly hasMore: boolean;
}

interface PullerContext {
  readonly clock: Clock;
  /** The minimum interval between pulls that only Syncs requested, in ms. */
  readonly spacingMs: number;
  readonly counters: { pulls: number; pullsFailed: number };
  /** Reads the log from where the last pull ended. */
  readonly pull: () => Promise<PullResult>;
  /** Applies a pull's result. If it throws, the pull counts as failed. */
  readonly ingest: (result: PullResult) => PullUpdate;
}

type Waiter = PromiseWithResolvers<Revision>;

/** Runs the pulls that `pull-queue.ts` schedules for a partition and resolves their waiters. */
export class Puller {
  readonly #partition: number;
  readonly #context: PullerContext;
  readonly #alarm: Alarm;
  #queue: PullQueue = NO_PULLS;
  // Keyed by pull number. There are at most two entries: the pull in flight and the next one.
  readonly #waiters = new Map<number, Waiter>();

  constructor(partition: number, context: PullerContext) {
    this.#partition = partition;
    this.#context = context;
    this.#alarm = new Alarm(context.clock, () => {
      this.#transition({ kind: "spaced" });
    });
  }

  /** Asks for a pull that starts after this call. */
  request(): void {
    this.#transition({ kind: "request" });
  }

  /** Returns the log's head from a pull that starts after this call. Rejects if that pull fails. */
  freshHead(): Promise<Revision> {
    const pull = servingPull(this.#queue);
    if (pull === undefined) {
      return Promise.reject(this.#unavailable("the authority instance is shutting down"));
    }
    const waiter = this.#waiters.get(pull) ?? createWaiter();
    this.#waiters.set(pull, waiter);
    this.#transition({ kind: "call" });
    return waiter.promise;
  }

  /** Abandons a pull that has been pending for `timeoutMs`. Its late result is ignored. */
  abandonStalledPull(timeoutMs: number): void {
    const pull = pullInFlight(this.#queue);
    if (
      pull !== undefined &&
      isStalled(this.#queue, timeoutMs, this.#context.clock.monotonicMs())
    ) {
      this.#onFailure(pull, this.#unavailable(`the store did not respond within ${timeoutMs} ms`));
    }
  }

  /** Stops pulling and rejects all waiters with `StoreUnavailableError`. */
  stop(): void {
    this.#transition({ kind: "stop" });
    for (const pull of this.#waiters.keys()) {
      this.#takeWaiter(pull)?.reject(this.#unavailable("the authority instance is shutting down"));
    }
  }

  #transition(event: PullQueueEvent): void {
    const { clock, spacingMs } = this.#context;
    const before = pullInFlight(this.#queue);
    this.#queue = nextQueue(this.#queue, event, { nowMs: clock.monotonicMs(), spacingMs });
    if (this.#queue.kind === "spacing") {
      this.#alarm.set(this.#queue.startsAtMs);
    } else {
      this.#alarm.cancel();
    }
    const pull = pullInFlight(this.#queue);
    if (pull !== undefined && pull !== before) {
      this.#start(pull);
    }
  }

  #start(pull: number): void {
    this.#context.counters.pulls += 1;
    this.#context.pull().then(
      (result) => {
        this.#onResponse(pull, result);
      },
      (error: unknown) => {
        this.#onFailure(pull, error);
      },
    );
  }

  #onResponse(pull: number, result: PullResult): void {
    if (pull !== pullInFlight(this.#queue)) {
      return;
    }
    let update: PullUpdate;
    try {
      update = this.#context.ingest(result);
    } catch (error) {
      this.#onFailure(pull, error);
      return;
    }
    this.#takeWaiter(pull)?.resolve(update.head);
    this.#transition({ kind: "answered", pull, hasMore: update.hasMore });
  }

  #onFailure(pull: number, error: unknown): void {
    if (pull !== pullInFlight(this.#queue)) {
      return;
    }
    this.#context.counters.pullsFailed += 1;
    this.#takeWaiter(pull)?.reject(error);
    this.#transition({ kind: "failed", pull });
  }

  #takeWaiter(pull: number): Waiter | undefined {
    const waiter = this.#waiters.get(pull);
    this.#waiters.delete(pull);
    return waiter;
  }

  #unavailable(cause: string): StoreUnavailableError {
    return new StoreUnavailableError(
      `Cannot read the log of partition ${this.#partition}: ${cause}`,
      "no",
    );
  }
}

function createWaiter(): Waiter {
  const waiter = Promise.withResolvers<Revision>();
  // Avoid an unhandled rejection if nothing awaits the promise any more.
  waiter.promise.catch(() => undefined);
  return waiter;
}
