import { type RevocationServiceClient, RevocationServiceService } from "@coatcheck/proto";
import {
  decodeResultFrames,
  encodeRequestFrames,
  ITEM_FIELDS,
  ITEM_STATUS_FIELD,
  type ResultFrames,
} from "@coatcheck/proto/internal/item-frames";
import type { ClientDuplexStream } from "@grpc/grpc-js";

import type { Timer } from "../base/clock.ts";
import { type SessionAuthorityError, toSessionAuthorityError } from "../base/errors.ts";
import type { SyncReply } from "../base/event.ts";
import { SyncItems } from "./sync-items.ts";
import type { SyncCall } from "./transport.ts";
import { type CallContext, timeoutError } from "./unary-call.ts";

/*
 * Carries Syncs on a stream while all is well (P-128).
 *
 * A stream is opened after a Sync has succeeded, and is used only once the authority has confirmed
 * it. Every other Sync is a unary call. A proxy that blocks the stream thus
 * never delays a Sync, and a retry can reach another authority instance.
 */

type Context = CallContext<RevocationServiceClient>;

/**
 * A stream is replaced at a random age between this and twice this, so that streams spread. A client
 * that a full proxy has refused does without a stream for as long.
 */
const LIFETIME_MIN_MS = 180_000;

/** nginx limits a whole request stream to 1 MB by default. */
const SENT_BYTES_MAX = 524_288;

/** The time that a new stream has for its first response. It doubles after each that had none. */
const CONFIRM_MIN_MS = 2_000;
const CONFIRM_MAX_MS = 64_000;

/** The third stream in a row without a response is logged. */
const REPORTED_CONFIRM_MS = 8 * CONFIRM_MIN_MS;

const RESULT_FIELDS = new Set([ITEM_STATUS_FIELD, ITEM_FIELDS.sync, ITEM_FIELDS.renewal]);

/** Keeps a Sync stream open. */
export class SyncStreams {
  readonly #context: Context;
  #stream: SyncStream | undefined;
  #confirmWithinMs = CONFIRM_MIN_MS;
  #givenUpUntilMs = Number.NEGATIVE_INFINITY;

  constructor(context: Context) {
    this.#context = context;
    context.onProxyFull?.add(() => {
      this.#giveUp();
    });
  }

  /** The stream for the next Sync, or undefined if that must be a unary call. */
  get ready(): SyncStream | undefined {
    return this.#stream?.isReady === true ? this.#stream : undefined;
  }

  /** Opens a stream if there is no usable one, or if it is old. Call it after a successful Sync. */
  maintain(): void {
    const stream = this.#stream;
    if (this.#context.open.isClosed) return;
    if (this.#context.retries.clock.monotonicMs() < this.#givenUpUntilMs) return;
    if (stream?.isConfirmed === false) {
      if (stream.ageMs < this.#confirmWithinMs) return;
      this.#confirmWithinMs = Math.min(2 * this.#confirmWithinMs, CONFIRM_MAX_MS);
      if (this.#confirmWithinMs === REPORTED_CONFIRM_MS) {
        this.#context.logger?.info(
          "the authority or a proxy does not accept StreamSyncs, or is overloaded; Syncs are " +
            "unary calls, which cost more CPU, until a stream opens",
          {},
        );
      }
    } else {
      if (stream?.isReady === true && !stream.isOld) return;
      this.#confirmWithinMs = CONFIRM_MIN_MS;
    }
    stream?.close();
    this.#stream = new SyncStream(this.#context);
  }

  /** Replaces the stream after the next Sync. */
  move(): void {
    this.#stream?.expire();
  }

  /** Leaves the stream's share of a full proxy to logins and logouts (P-128). */
  #giveUp(): void {
    const { clock, randomness } = this.#context.retries;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#givenUpUntilMs) return;
    this.#givenUpUntilMs = nowMs + LIFETIME_MIN_MS * (1 + randomness.fraction());
    this.#stream?.close();
    this.#stream = undefined;
    this.#context.logger?.warn(
      "a proxy in front of the authority seems to be full; Syncs are unary calls for some " +
        "minutes. Raise Envoy's max_requests or nginx's worker_connections",
      {},
    );
  }
}

/** Receives the end of a Sync. Undefined means that the stream ended without its result. */
type Settle = (outcome: SyncReply | SessionAuthorityError | undefined) => void;

/** One StreamSyncs call. */
class SyncStream {
  readonly #context: Context;
  readonly #generation: number;
  readonly #call: ClientDuplexStream<Buffer, ResultFrames>;
  readonly #items = new SyncItems();
  readonly #serviceKey: string | undefined;
  readonly #openedAtMs: number;
  #lifetimeMs: number;
  /** The address of the authority instance, from its first response on. */
  #peer: string | undefined;
  #state: "open" | "retiring" | "closed" = "open";
  #sentBytes = 0;
  #settle: Settle | undefined;
  #closeTimer: Timer | undefined;

  constructor(context: Context) {
    const { clock, randomness } = context.retries;
    this.#context = context;
    this.#generation = context.channel.generation;
    this.#serviceKey = context.serviceKey?.();
    this.#openedAtMs = clock.monotonicMs();
    this.#lifetimeMs = LIFETIME_MIN_MS * (1 + randomness.fraction());
    this.#call = context.channel.client.makeBidiStreamRequest(
      RevocationServiceService.streamSyncs.path,
      (message: Buffer) => message,
      (message) => decodeResultFrames(message, RESULT_FIELDS),
      context.clocks.metadata(),
    );
    this.#call.on("metadata", context.clocks.record);
    this.#call.on("data", (response: ResultFrames) => {
      if (this.#state !== "closed") this.#receive(response);
    });
    // The unary call that follows reports the cause, if it persists.
    this.#call.on("error", this.#cancel).on("end", this.#cancel);
    context.open.add(this.#cancel);
  }

  get isConfirmed(): boolean {
    return this.#peer !== undefined;
  }

  /** A stream whose Sync has timed out becomes ready again if the result still arrives. */
  get isReady(): boolean {
    const { channel, serviceKey } = this.#context;
    return (
      this.#state === "open" &&
      this.isConfirmed &&
      !this.#items.isWaiting &&
      this.#generation === channel.generation &&
      // eslint-disable-next-line no-restricted-syntax -- both are this client's own keys
      this.#serviceKey === serviceKey?.()
    );
  }

  get ageMs(): number {
    return this.#context.retries.clock.monotonicMs() - this.#openedAtMs;
  }

  get isOld(): boolean {
    return this.ageMs >= this.#lifetimeMs || this.#sentBytes >= SENT_BYTES_MAX;
  }

  expire(): void {
    this.#lifetimeMs = 0;
  }

  /** Sends a Sync. Resolves with undefined if the stream ends before the result. */
  async send(call: SyncCall, deadlineMs: number): Promise<SyncReply | undefined> {
    const { channel, retries } = this.#context;
    const channelCall = channel.call();
    const peer = this.#peer ?? "";
    return await new Promise((resolve, reject) => {
      let isSettled = false;
      function onTimeout(): void {
        if (isSettled) return;
        channelCall.recordTimeout(peer);
        reject(timeoutError("SyncRevocations", "unknown", deadlineMs));
      }
      // Timers run before I/O. After a pause of this process, the result may only be unread.
      const timer = retries.clock.setTimer(deadlineMs, () => setImmediate(onTimeout));
      // After a timeout, the promise is settled. A late result then only shows that the peer lives.
      this.#settle = (outcome) => {
        this.#settle = undefined;
        isSettled = true;
        timer.cancel();
        if (outcome !== undefined) channelCall.recordEnd(peer, null);
        if (outcome instanceof Error) reject(outcome);
        else resolve(outcome);
      };
      const message = encodeRequestFrames([this.#items.request(call, deadlineMs)]);
      this.#sentBytes += message.length + 5;
      this.#call.write(message);
    });
  }

  /** Ends the stream. A healthy one is half-closed, because proxies log a cancellation as an error. */
  close(): void {
    if (this.#state === "closed") return;
    if (!this.isConfirmed || this.#items.isWaiting) {
      this.#cancel();
      return;
    }
    this.#state = "closed";
    this.#call.end();
    this.#closeTimer = this.#context.retries.clock.setTimer(CONFIRM_MIN_MS, this.#cancel);
  }

  readonly #cancel = (): void => {
    this.#state = "closed";
    this.#context.open.delete(this.#cancel);
    this.#closeTimer?.cancel();
    this.#call.cancel();
    this.#settle?.(undefined);
  };

  #receive({ items, retiring }: ResultFrames): void {
    this.#peer ??= this.#call.getPeer();
    if (retiring) this.#state = "retiring";
    try {
      for (const item of items) {
        const reply = this.#items.read(item);
        this.#settle?.(reply);
      }
    } catch (thrown) {
      const error = toSessionAuthorityError(thrown);
      // DRAINING asks for a complete request, which the unary call is.
      this.#settle?.(error.reason === "draining" ? undefined : error);
      this.#state = "retiring";
    }
    if (this.#state === "retiring" && this.#settle === undefined) this.close();
  }
}
