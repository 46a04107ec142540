import { Alarm } from "../../base/alarm.js";
import type { Clock } from "../../base/clock.js";
import type { Revision } from "../../session/revision.js";
import type { PullResult } from "../../store/revocation-log.js";
import { StoreUnavailableError } from "../../store/store-error.js";
import {
  answeringPull,
  isSilent,
  nextQueue,
  NO_PULLS,
  type PullQueue,
  type PullQueueEvent,
  pullUnderWay,
} from "./pull-queue.js";

/** The update that one pull brought. */
export interface PullUpdate {
  /** The head of the log. */
  readonly head: Revision;
  /** True if the log goes on after what this pull brought. */
  readonly hasMore: boolean;
}

/** The parts that a puller works with. */
interface PullerEnvironment {
  readonly clock: Clock;
  /** The least time between two pulls that only Syncs ask for, in ms. */
  readonly spacingMs: number;
  readonly counters: { pulls: number; pullsFailed: number };
  /** Reads the log from where the last pull ended. */
  readonly pull: () => Promise<PullResult>;
  /** Takes in an answer. If it throws, the pull counts as failed. */
  readonly ingest: (result: PullResult) => PullUpdate;
}

interface Waiter {
  readonly promise: Promise<Revision>;
  readonly resolve: (head: Revision) => void;
  readonly reject: (error: unknown) => void;
}

/** Pulls the log of one partition as its queue decides, and answers who waits for a pull. */
export class Puller {
  readonly #partition: number;
  readonly #environment: PullerEnvironment;
  readonly #alarm: Alarm;
  #queue: PullQueue = NO_PULLS;
  // By the number of the pull that answers them: the one under way, and the one after it.
  readonly #waiters = new Map<number, Waiter>();

  constructor(partition: number, environment: PullerEnvironment) {
    this.#partition = partition;
    this.#environment = environment;
    this.#alarm = new Alarm(environment.clock, () => {
      this.#move({ kind: "spaced" });
    });
  }

  /** Asks for a pull that starts after this call. */
  request(): void {
    this.#move({ kind: "request" });
  }

  /** Returns the head of the log, read by a pull that starts after this call. Rejects when it fails. */
  headAfterNow(): Promise<Revision> {
    const pull = answeringPull(this.#queue);
    if (pull === undefined) {
      return Promise.reject(this.#unavailable("the authority instance is shutting down"));
    }
    const waiter = this.#waiters.get(pull) ?? createWaiter();
    this.#waiters.set(pull, waiter);
    this.#move({ kind: "call" });
    return waiter.promise;
  }

  /** Gives up on a pull that has been silent for too long; its answer is ignored. */
  abandonSilentPull(silentMs: number): void {
    const pull = pullUnderWay(this.#queue);
    if (
      pull !== undefined &&
      isSilent(this.#queue, silentMs, this.#environment.clock.monotonicMs())
    ) {
      this.#onFailure(pull, this.#unavailable(`the store did not respond within ${silentMs} ms`));
    }
  }

  /** Starts no more pulls. Waiting callers are told that the store is away. */
  stop(): void {
    this.#move({ kind: "stop" });
    for (const pull of this.#waiters.keys()) {
      this.#takeWaiter(pull)?.reject(this.#unavailable("the authority instance is shutting down"));
    }
  }

  #move(event: PullQueueEvent): void {
    const { clock, spacingMs } = this.#environment;
    const before = pullUnderWay(this.#queue);
    this.#queue = nextQueue(this.#queue, event, { nowMs: clock.monotonicMs(), spacingMs });
    if (this.#queue.kind === "spacing") {
      this.#alarm.set(this.#queue.startsAtMs);
    } else {
      this.#alarm.cancel();
    }
    const pull = pullUnderWay(this.#queue);
    if (pull !== undefined && pull !== before) {
      this.#start(pull);
    }
  }

  #start(pull: number): void {
    this.#environment.counters.pulls += 1;
    this.#environment.pull().then(
      (result) => {
        this.#onAnswer(pull, result);
      },
      (error: unknown) => {
        this.#onFailure(pull, error);
      },
    );
  }

  #onAnswer(pull: number, result: PullResult): void {
    if (pull !== pullUnderWay(this.#queue)) {
      return;
    }
    let update: PullUpdate;
    try {
      update = this.#environment.ingest(result);
    } catch (error) {
      this.#onFailure(pull, error);
      return;
    }
    this.#takeWaiter(pull)?.resolve(update.head);
    this.#move({ kind: "answered", pull, hasMore: update.hasMore });
  }

  #onFailure(pull: number, error: unknown): void {
    if (pull !== pullUnderWay(this.#queue)) {
      return;
    }
    this.#environment.counters.pullsFailed += 1;
    this.#takeWaiter(pull)?.reject(error);
    this.#move({ kind: "failed", pull });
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
  let resolve: Waiter["resolve"] = () => undefined;
  let reject: Waiter["reject"] = () => undefined;
  const promise = new Promise<Revision>((settle, fail) => {
    resolve = settle;
    reject = fail;
  });
  // Nobody may be left waiting when it fails.
  promise.catch(() => undefined);
  return { promise, resolve, reject };
}
