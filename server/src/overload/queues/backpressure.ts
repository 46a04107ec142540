import {
  constants,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";

import { RevocationServiceService } from "@coatcheck/proto";

import type { Clock } from "../../base/clock.ts";
import { CallQueue } from "./call-queue.ts";
import { type BudgetLimits, ConcurrencyBudget } from "./concurrency-budget.ts";
import { type CallKind, StreamLimit } from "./stream-limit.ts";

export interface BackpressureLimits extends BudgetLimits {
  readonly streamsPerConnectionMax: number;
  readonly storeWaitMaxMs: number;
}

/** A call whose headers have arrived, before grpc-js has seen it. */
interface ArrivingCall {
  readonly stream: ServerHttp2Stream;
  readonly headers: IncomingHttpHeaders;
  readonly kind: CallKind;
  /** The key under which the call's connection is counted. */
  readonly callerKey: string;
  /** Passes the call to grpc-js. */
  start(): void;
  /** Fails the call as overloaded. */
  refuse(): void;
}

interface DelaySample {
  readonly eventLoopMs: number;
  /** The store's lowest response time. */
  readonly storeMs: number;
}

/**
 * The number of budgeted calls in progress from which limits are lowered without waiting for the
 * client to use them up. Many connections with their full limits would exhaust the memory first.
 */
const FLOOD_CALLS = 1024;

/** The store's target response time as a fraction of `store_wait_max`. Shedding starts at 0.5. */
const STORE_FRACTION = 0.25;

/**
 * The calls that are refused for each call that a client cancels while its connection is full. gRPC
 * libraries send their oldest waiting call first, so once their queue is as long as the deadline,
 * every call expires just after it is sent. Refusing the oldest lets newer ones through. The number
 * is limited, because a refusal costs capacity and a call that expires in the client costs none.
 */
const REFUSALS_PER_CANCELLATION = 8;
const REFUSALS_MAX = 256;

/** The methods of the revocation log: unary Syncs, Sync streams and watch streams. */
const LOG_CALL_PATHS = new Set<unknown>(
  Object.values(RevocationServiceService).map(({ path }) => path),
);

/** The cost of such a call in its queue, relative to a validation. */
const LOG_CALL_COST = 3;

/** How long after its last such cancellation a client counts as having a queue that is too long. */
const CANCELLING_MS = 1000;

const TIMEOUT_UNITS_MS: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/** Keeps the calls that exceed the instance's capacity in the clients (P-121). */
export class Backpressure {
  readonly budget: ConcurrencyBudget;
  readonly queue: CallQueue;
  /**
   * Paces unary Syncs and new Sync and watch streams. Each costs several times as much as a renewal,
   * and clients send them after a failed renewal. Unpaced, they would make all renewals fail.
   */
  readonly #logQueue: CallQueue;
  readonly #limits: BackpressureLimits;
  readonly #clock: Clock;
  readonly #streamLimits = new Map<ServerHttp2Session, StreamLimit>();
  /** The limits that each sample checks for a raise. */
  readonly #loweredLimits = new Set<StreamLimit>();
  #outstanding = 0;
  #samplesSinceFlood = Infinity;
  #samplesSinceLateCall = Infinity;

  constructor(limits: BackpressureLimits, clock: Clock) {
    this.#limits = limits;
    this.#clock = clock;
    this.budget = new ConcurrencyBudget(limits);
    this.queue = new CallQueue(clock);
    this.#logQueue = new CallQueue(clock);
  }

  get hasWaitingCalls(): boolean {
    return this.queue.size + this.#logQueue.size > 0;
  }

  /** How long the oldest call in either queue has waited, in ms. */
  get delayMs(): number {
    return Math.max(this.queue.delayMs, this.#logQueue.delayMs);
  }

  /** Starts tracking a connection, before its first call. */
  open(session: ServerHttp2Session): StreamLimit {
    const { streamsPerConnectionMax, queueDelayTargetMs } = this.#limits;
    const batching = { queue: this.queue, queueDelayTargetMs };
    const limit = new StreamLimit(session, streamsPerConnectionMax, batching);
    this.#streamLimits.set(session, limit);
    session.once("close", () => this.#streamLimits.delete(session));
    return limit;
  }

  /** Counts a call towards its connection's limit, and starts it now or queues it. */
  admit(call: ArrivingCall): void {
    const { stream, kind } = call;
    // grpc-js has not added its listener yet, and an unhandled error would end the process.
    stream.on("error", ignore);
    if (isClosed(stream)) return;
    const session = stream.session as ServerHttp2Session;
    const limit = this.#streamLimits.get(session) ?? this.open(session);
    limit.callerKey = call.callerKey;
    if (
      kind === "budgeted" &&
      limit.refusalsLeft > 0 &&
      limit.isBusy &&
      this.#isCancelling(limit)
    ) {
      limit.refusalsLeft -= 1;
      call.refuse();
      return;
    }
    this.#count(call, limit);
    if (kind !== "budgeted") {
      const isPaced = LOG_CALL_PATHS.has(call.headers[":path"]);
      if (!isPaced || this.#logQueue.tryStart(LOG_CALL_COST)) call.start();
      else this.#queueLogCall(call);
      return;
    }
    const { reads } = limit;
    const timeoutMs = timeoutOf(call);
    reads.timeoutMs = timeoutMs;
    if (reads.takePrepaid()) {
      this.queue.addPrepaid(() => {
        if (!isClosed(stream)) call.start();
      });
      return;
    }
    if (this.queue.tryStart(1)) {
      reads.waitedMs = 0;
      call.start();
      return;
    }
    this.queue.add(limit.queueKey, {
      cost: 1,
      start: (waitedMs) => {
        reads.waitedMs = waitedMs;
        if (isClosed(stream)) return false;
        const isStarted = startLate(call, waitedMs, timeoutMs);
        if (!isStarted) this.#samplesSinceLateCall = 0;
        return isStarted;
      },
      refuse: () => {
        if (!isClosed(stream)) call.refuse();
      },
    });
  }

  /** Adapts the budget to the latest delays, and raises the limits that it now allows. */
  sample({ eventLoopMs, storeMs }: DelaySample): void {
    const { queueDelayTargetMs, storeWaitMaxMs } = this.#limits;
    const ownRatio = Math.max(this.queue.delayMs, eventLoopMs) / queueDelayTargetMs;
    this.budget.adapt(Math.max(ownRatio, storeMs / (storeWaitMaxMs * STORE_FRACTION)));
    this.#samplesSinceFlood += 1;
    this.#samplesSinceLateCall += 1;
    for (const limit of this.#loweredLimits) {
      this.#advertise(limit, false);
      if (!limit.isLowered) this.#loweredLimits.delete(limit);
    }
  }

  #queueLogCall(call: ArrivingCall): void {
    // A unary Sync may be the routine one of a client without streams, so it
    // does not wait behind new streams.
    this.#logQueue.add(`${call.callerKey}\0${call.kind}`, {
      cost: LOG_CALL_COST,
      start: (waitedMs) => !isClosed(call.stream) && startLate(call, waitedMs, timeoutOf(call)),
      refuse: () => {
        if (!isClosed(call.stream)) call.refuse();
      },
    });
  }

  #count({ stream, kind }: ArrivingCall, limit: StreamLimit): void {
    const slots = kind === "budgeted" ? 1 : 0;
    limit.open[kind] += 1;
    this.#outstanding += slots;
    stream.on("close", () => {
      if (kind === "budgeted" && stream.rstCode === constants.NGHTTP2_CANCEL && limit.isFull) {
        const before = this.#isCancelling(limit) ? limit.refusalsLeft : 0;
        limit.refusalsLeft = Math.min(REFUSALS_MAX, before + REFUSALS_PER_CANCELLATION);
        limit.cancelledAtMs = this.#clock.monotonicMs();
      }
      limit.open[kind] -= 1;
      this.#outstanding -= slots;
      if (kind === "budgeted") this.#pause(limit);
      // A stream that has waited is in V8's old generation. Its listeners would keep the rest of
      // the call alive until a full garbage collection.
      stream.removeAllListeners().on("error", ignore);
    });
    const { carried } = limit;
    // The connection may have been limited as an idle one.
    if (kind !== "budgeted" && !carried.budgeted && !carried.others) limit.restore();
    carried[kind === "budgeted" ? kind : "others"] = true;
    if (kind === "budgeted") this.budget.markActive(limit);
    const isFlood = this.#outstanding >= FLOOD_CALLS;
    if (isFlood && this.#samplesSinceFlood > 0) this.#onFlood();
    // Calls can expire in the queue although no connection is full and there is no flood.
    const isLosingCalls = this.#samplesSinceLateCall <= 1;
    this.#advertise(limit, kind === "budgeted" && (isFlood || isLosingCalls || limit.isFull));
    if (limit.isLowered) this.#loweredLimits.add(limit);
  }

  /**
   * A flood can delay the next sample by a second, so this does not wait for it. When a flood
   * begins, the connections that seem idle may have any number of unread calls. Once their limits
   * are lowered, HTTP/2 refuses the surplus without creating a stream for it.
   */
  #onFlood(): void {
    this.budget.divide();
    if (this.#samplesSinceFlood > 1 && this.#limits.queueDelayTargetMs > 0) {
      const slots = Math.floor(FLOOD_CALLS / this.#streamLimits.size);
      for (const limit of this.#streamLimits.values()) {
        if (limit.open.budgeted === 0 && !limit.carried.others) limit.lower(slots);
      }
    }
    this.#samplesSinceFlood = 0;
  }

  /** A client that cancels calls is not paused, because that would delay its calls further. */
  #pause(limit: StreamLimit): void {
    const isExempt = limit.carried.others || this.#isCancelling(limit);
    limit.reads.pause(limit.queueKey, isExempt ? Infinity : this.budget.slotsOf(limit.callerKey));
    if (limit.reads.size > 0) this.#advertise(limit, false);
  }

  #advertise(limit: StreamLimit, mayLower: boolean): void {
    const slots = Math.max(this.budget.slotsOf(limit.callerKey), limit.reads.size);
    limit.advertise(slots, mayLower);
  }

  #isCancelling({ cancelledAtMs }: StreamLimit): boolean {
    return this.#clock.monotonicMs() - cancelledAtMs < CANCELLING_MS;
  }
}

/**
 * Starts a call that has waited, with the wait deducted from its deadline. A call that has used up
 * half of its time is refused instead. Otherwise a long queue would answer every call too late.
 */
function startLate(call: ArrivingCall, waitedMs: number, timeoutMs: number): boolean {
  if (waitedMs > timeoutMs / 2) {
    call.refuse();
    return false;
  }
  // The header has at most eight digits, and a wait is negligible beside a longer deadline.
  if (timeoutMs < 1e8) call.headers["grpc-timeout"] = `${Math.floor(timeoutMs - waitedMs)}m`;
  call.start();
  return true;
}

/** Returns a call's timeout in ms, or Infinity if it has no valid one. */
function timeoutOf({ headers }: ArrivingCall): number {
  const [, amount, unit = ""] = /^(\d{1,8})(\w)$/.exec(String(headers["grpc-timeout"])) ?? [];
  const unitMs = TIMEOUT_UNITS_MS[unit];
  return unitMs === undefined ? Infinity : Number(amount) * unitMs;
}

/** True if the client has cancelled the call, or the call was reset. */
function isClosed(stream: ServerHttp2Stream): boolean {
  return stream.closed || stream.destroyed;
}

function ignore(): void {
  // The stream closes after an error, which is all that matters here.
}
