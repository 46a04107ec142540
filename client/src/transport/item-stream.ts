import { type SessionServiceClient, Status } from "@coatcheck/proto";
import {
  decodeResultFrames,
  encodeRequestFrames,
  ITEM_STATUS_FIELD,
  type RequestFrame,
  type ResultFrame,
  type ResultFrames,
} from "@coatcheck/proto/internal/item-frames";
import { isExpiringWrite } from "@coatcheck/proto/internal/write-deadlines";
import { status as Code, type ClientDuplexStream, type ServiceError } from "@grpc/grpc-js";

import type { Timer } from "../base/clock.ts";
import {
  type SessionAuthorityError,
  toSessionAuthorityError,
  unusableReply,
} from "../base/errors.ts";
import { startCallSpan } from "../tracing/spans.ts";
import { expiredInQueue, type ItemBacklog, type PendingItem, QUEUE_COUNT } from "./item-backlog.ts";
import { withAppliedUnknown } from "./retry.ts";
import { connectionLost } from "./revocation-calls.ts";
import { fromItemStatus, neverConnected } from "./service-error.ts";
import { type CallContext, timeoutError, toCallError } from "./unary-call.ts";

const SERVICE = "coatcheck.v1.SessionService";

/** Every length-delimited field of a result item is a result. */
const RESULT_FIELDS = { has: () => true };

/** The credit of a stream until its first response, and the most that the API allows. */
const INITIAL_FLOW_CREDIT = 16;
const FLOW_CREDIT_MAX = 256;

/**
 * The size at which a message is full, and the largest request of an item. Together they are below
 * the smallest `receive_bytes_max`, so no item can fail its stream by its size.
 */
const MESSAGE_BYTES_MAX = 65_536;
export const ITEM_BYTES_MAX = 49_152;

/** An upper bound on the size of an item without its request. */
const FRAME_BYTES_MAX = 80;

/** nginx applies `client_max_body_size`, 1 MB by default, to a whole request stream. */
const STREAM_BYTES_MAX = 524_288;

/**
 * A stream is retired after a random age between this and twice this, in ms. It stays on one
 * authority instance, so an added instance gets items only from later streams.
 */
const STREAM_LIFETIME_MIN_MS = 4_000;

/** The time after which a proxy may be holding a stream's response back, in ms (P-113, P-117). */
const RESPONSE_WAIT_MS = 400;

/** A first response within this time after that half-close was waiting for it, in ms. */
const HELD_BACK_WITHIN_MS = 200;

/** A streaming method of SessionService. */
interface StreamMethod {
  readonly name: string;
  /** How often the age is checked, in ms. A stream that was idle since the last check retires. */
  readonly ageCheckIntervalMs: number;
}

/** The dependencies of one method's streams. */
export interface StreamContext extends CallContext<SessionServiceClient> {
  readonly method: StreamMethod;
}

type ChannelCall = ReturnType<CallContext<SessionServiceClient>["channel"]["call"]>;

/** One send of an item. It holds credit until its result arrives, even after its deadline. */
interface SentItem {
  readonly item: PendingItem;
  readonly channelCall: ChannelCall;
  readonly sentAtMs: number;
  readonly span: ReturnType<typeof startCallSpan>;
  isExpired: boolean;
}

export interface StreamEnd {
  readonly error: SessionAuthorityError;
  /** The items that got no result and have not expired. */
  readonly items: PendingItem[];
  /** True if the authority had responded on the stream. */
  readonly hadResponse: boolean;
  /** True if the client cancelled the stream before it had a connection. The items are not at fault. */
  readonly isWithdrawn: boolean;
}

/** The callbacks of a stream. None is called after `onEnd`. */
interface StreamListener {
  /** Called for an item whose result is an error. */
  onFailure(item: PendingItem, error: SessionAuthorityError, isChannelReplaced: boolean): void;
  /** Called for the first response. `wasHeldBack` suggests a proxy that buffers whole requests. */
  onAccepted(wasHeldBack: boolean): void;
  /** Called after each response, which may have freed credit. */
  onResponse(): void;
  onEnd(stream: ItemStream, streamEnd: StreamEnd): void;
}

/**
 * One validation stream or write stream. It numbers the items, enforces the credit and matches each
 * result with the send that it belongs to (P-111, P-112).
 */
export class ItemStream {
  /** The size of the requests whose callers are waiting for a prompt result. */
  awaitedBytes = 0;
  readonly #context: StreamContext;
  readonly #listener: StreamListener;
  readonly #initialChannelCall: ChannelCall;
  readonly #generation: number;
  readonly #call: ClientDuplexStream<Buffer, ResultFrames>;
  readonly #outstandingItems = new Map<number, SentItem>();
  readonly #outstandingByPartition = new Uint16Array(QUEUE_COUNT);
  readonly #serviceKey: string | undefined;
  readonly #openedAtMs: number;
  /** The time from which the authority counts deadlines, or an estimate. Undefined if it does not. */
  #originMs: number | undefined;
  readonly #retiresAtMs: number;
  #state: "open" | "retired" | "ended" = "open";
  #flowCredit: number;
  #lastItemId = 0;
  #timedOutItemCount = 0;
  #longRunningItemCount = 0;
  #sentBytes = 0;
  /** When the stream was half-closed because it had no response. */
  #silentAtMs = -Infinity;
  #lastResponseAtMs = -Infinity;
  #peerAddress: string | undefined;
  #ageCheckTimer: Timer;

  constructor(
    context: StreamContext,
    listener: StreamListener,
    previousStream: ItemStream | undefined,
  ) {
    const { clock, randomness } = context.retries;
    // If the authority has lowered the credit under load, a routine replacement must not raise it.
    this.#flowCredit = Math.min(
      INITIAL_FLOW_CREDIT,
      previousStream ? previousStream.#flowCredit : Infinity,
    );
    this.#context = context;
    this.#listener = listener;
    this.#initialChannelCall = context.channel.call();
    this.#generation = context.channel.generation;
    this.#serviceKey = context.serviceKey?.();
    this.#openedAtMs = clock.monotonicMs();
    this.#retiresAtMs = this.#openedAtMs + STREAM_LIFETIME_MIN_MS * (1 + randomness.fraction());
    if (isExpiringWrite(context.method.name)) this.#originMs = this.#openedAtMs;
    // Without a reading, the authority counts from the stream's arrival, which its headers follow.
    const isOriginUnknown = this.#originMs !== undefined && !context.clocks.hasReading;
    this.#call = this.#initialChannelCall.client.makeBidiStreamRequest(
      `/${SERVICE}/${context.method.name}`,
      (message: Buffer) => message,
      (message) => decodeResultFrames(message, RESULT_FIELDS),
      context.clocks.metadata(this.#originMs),
    );
    this.#call.on("metadata", context.clocks.record);
    if (isOriginUnknown) this.#call.on("metadata", () => (this.#originMs = clock.monotonicMs()));
    this.#call.on("data", (response: ResultFrames) => {
      if (this.#state !== "ended") this.#receive(response);
    });
    // grpc-js emits an error even after a cancel, and an unhandled error would crash the process.
    this.#call.on("error", (error: ServiceError) => {
      if (this.#state !== "ended") this.#fail(error);
    });
    this.#call.on("end", () => {
      const error = connectionLost(context.method.name, "the authority closed the stream");
      // A proxy may end a stream without a response after it has forwarded the items.
      this.end(withAppliedUnknown(error, this.#outstandingItems.size > 0), Code.UNAVAILABLE);
    });
    this.#ageCheckTimer = this.#scheduleAgeCheck();
  }

  /** The address of the authority instance, or the channel's target until there is a connection. */
  get #address(): string {
    return this.#peerAddress ?? this.#call.getPeer();
  }

  /** False as long as nothing can have left this process. */
  get isConnected(): boolean {
    return this.#address !== this.#initialChannelCall.client.getChannel().getTarget();
  }

  /**
   * False if new items need another stream: this one is retired, its channel or service key was
   * replaced, or half of its credit is held by items that are past their deadline or long-running.
   */
  get isUsable(): boolean {
    // Until the first response, the real credit is unknown, and a new stream would have no more.
    const longRunningItemCount = this.#peerAddress === undefined ? 0 : this.#longRunningItemCount;
    return (
      this.#state === "open" &&
      !this.#isChannelReplaced &&
      // eslint-disable-next-line no-restricted-syntax -- both are this client's own keys
      this.#serviceKey === this.#context.serviceKey?.() &&
      2 * (this.#timedOutItemCount + longRunningItemCount) < this.#flowCredit
    );
  }

  /** True if a caller is waiting for a result. */
  get #isAwaited(): boolean {
    return this.#outstandingItems.size > this.#timedOutItemCount;
  }

  get #isChannelReplaced(): boolean {
    return this.#generation !== this.#context.channel.generation;
  }

  /**
   * True if there is credit for an item of this partition. A partition may hold no more credit than
   * is still free, so frozen partitions always leave some for the others.
   */
  hasCapacityFor(partition: number): boolean {
    return (
      (this.#outstandingByPartition[partition] ?? 0) <
      this.#flowCredit - this.#outstandingItems.size
    );
  }

  /** Writes one message with as many items as fit. Returns true if more could be written now. */
  write(backlog: ItemBacklog): boolean {
    const nowMs = this.#context.retries.clock.monotonicMs();
    const items: RequestFrame[] = [];
    let channelCall: ChannelCall | undefined;
    let messageBytes = 0;
    while (messageBytes < MESSAGE_BYTES_MAX) {
      const item = backlog.take(this, nowMs);
      if (item === undefined) break;
      if (item.deadlineAtMs <= nowMs || item.outgoing.isNeeded?.() === false) {
        item.reject(expiredInQueue(item));
        continue;
      }
      channelCall ??= this.#context.channel.call();
      items.push(this.#registerItem(item, channelCall, nowMs));
      messageBytes += item.outgoing.request.length + FRAME_BYTES_MAX;
    }
    if (items.length === 0) return false;
    this.#send(items);
    return messageBytes >= MESSAGE_BYTES_MAX || (backlog.size > 0 && !this.isUsable);
  }

  /** Fails the items whose deadline has passed. Returns the next deadline, or infinity. */
  expireOverdueItems(nowMs: number): number {
    const timedOutBefore = this.#timedOutItemCount;
    let nextDeadlineMs = Infinity;
    for (const sentItem of this.#outstandingItems.values()) {
      if (sentItem.isExpired) continue;
      if (sentItem.item.deadlineAtMs <= nowMs) this.#timeOutItem(sentItem);
      else nextDeadlineMs = Math.min(nextDeadlineMs, sentItem.item.deadlineAtMs);
    }
    // grpc-js would send the expired items once it has connected, although they were reported as
    // not applied (P-113).
    if (this.#timedOutItemCount > timedOutBefore && !this.isConnected) {
      const error = neverConnected(this.#context.method.name, "connect-timeout");
      this.end(error, Code.CANCELLED, true);
    }
    return nextDeadlineMs;
  }

  /** Half-closes the stream. The outstanding items still get their results. */
  retire(): void {
    if (this.#state !== "open") return;
    this.#state = "retired";
    this.#call.end();
  }

  retireIfIdle(): void {
    if (!this.#isAwaited) this.retire();
  }

  /** Ends the stream now, and hands the items without a result to the listener. */
  end(error: SessionAuthorityError, code: Code, isWithdrawn = false): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    const hadResponse = this.#peerAddress !== undefined;
    // After a response, the status describes the stream and says nothing about its items (P-113).
    const mayHaveApplied = hadResponse || (error.applied === "unknown" && this.isConnected);
    this.#ageCheckTimer.cancel();
    this.#call.cancel();
    const unexpiredItems = [...this.#outstandingItems.values()].filter(
      ({ isExpired }) => !isExpired,
    );
    this.#outstandingItems.clear();
    for (const { item, span } of unexpiredItems) {
      item.mayHaveApplied ||= mayHaveApplied;
      span?.end(Code[code]);
    }
    const items = unexpiredItems.map(({ item }) => item);
    this.#listener.onEnd(this, { error, items, hadResponse, isWithdrawn });
  }

  #send(items: readonly RequestFrame[]): void {
    const message = encodeRequestFrames(items);
    this.#call.write(message);
    this.#sentBytes += message.length + 5;
    if (this.#sentBytes >= STREAM_BYTES_MAX) this.retire();
  }

  #registerItem(item: PendingItem, channelCall: ChannelCall, sentAtMs: number): RequestFrame {
    const { tracer } = this.#context;
    const { outgoing, parentSpans } = item;
    // An item is traced like its unary call, as on the authority.
    const span =
      tracer &&
      parentSpans &&
      startCallSpan(tracer, `${SERVICE}/${outgoing.method.name}`, parentSpans);
    const id = ++this.#lastItemId;
    this.#outstandingItems.set(id, { item, channelCall, sentAtMs, span, isExpired: false });
    this.#adjustOutstandingCount(item, 1);
    this.#adjustAwaited(item, 1);
    outgoing.onSend?.();
    // The field has 32 bits, and a fake clock can jump by any amount in either direction.
    const deadlineMs = Math.ceil(item.deadlineAtMs - (this.#originMs ?? 0)) >>> 0;
    return {
      id,
      field: outgoing.method.field,
      bytes: outgoing.request,
      timeoutMs: Math.ceil(item.deadlineAtMs - sentAtMs),
      traceparent: span?.traceparent ?? "",
      deadlineMs: this.#originMs === undefined ? undefined : deadlineMs,
    };
  }

  #receive({ items, credit, retiring }: ResultFrames): void {
    this.#lastResponseAtMs = this.#context.retries.clock.monotonicMs();
    if (this.#peerAddress === undefined) {
      this.#peerAddress = this.#call.getPeer();
      this.#listener.onAccepted(this.#lastResponseAtMs - this.#silentAtMs < HELD_BACK_WITHIN_MS);
    }
    this.#flowCredit = Math.min(Math.max(1, credit), FLOW_CREDIT_MAX);
    if (retiring) this.retire();
    for (const result of items) {
      const { id } = result;
      const sentItem = this.#outstandingItems.get(id);
      if (sentItem === undefined) {
        // The peer has lost track of the ids, so its other results cannot be trusted either.
        this.end(unusableReply(`no item with the id ${id} is outstanding`), Code.INTERNAL);
        return;
      }
      this.#outstandingItems.delete(id);
      this.#adjustOutstandingCount(sentItem.item, -1);
      if (sentItem.isExpired) this.#timedOutItemCount -= 1;
      else this.#adjustAwaited(sentItem.item, -1);
      this.#completeItem(sentItem, result);
    }
    this.#listener.onResponse();
  }

  #completeItem({ item, channelCall, span, isExpired }: SentItem, result: ResultFrame): void {
    // Even an error proves that the connection works.
    channelCall.recordEnd(this.#address, null);
    const { reply, error, code } = decodeResult(result, item);
    if (isExpired) {
      if (error === undefined) item.outgoing.onLate?.(reply);
      return;
    }
    span?.end(Code[code] ?? "UNKNOWN");
    if (error !== undefined) {
      this.#listener.onFailure(item, error, this.#isChannelReplaced);
      return;
    }
    this.#context.retries.budget.credit();
    item.resolve(reply);
  }

  #timeOutItem(sentItem: SentItem): void {
    const { item, sentAtMs } = sentItem;
    const { deadlineMs, method } = item.outgoing;
    sentItem.isExpired = true;
    this.#timedOutItemCount += 1;
    this.#adjustAwaited(item, -1);
    sentItem.span?.end(Code[Code.DEADLINE_EXCEEDED]);
    // A timeout says nothing about the connection if the peer has responded since the item was
    // written, or if the item spent most of its deadline in the queue (P-116).
    const isPeerUnresponsive =
      this.#lastResponseAtMs <= sentAtMs && item.deadlineAtMs - sentAtMs >= deadlineMs / 2;
    if (isPeerUnresponsive) {
      sentItem.channelCall.recordTimeout(this.#address);
      if (this.#state === "open") this.#silentAtMs = this.#context.retries.clock.monotonicMs();
      // The next stream goes to the next authority instance.
      this.retire();
    }
    const applied = this.isConnected || item.mayHaveApplied ? "unknown" : "no";
    item.reject(timeoutError(method.name, applied, deadlineMs));
  }

  #fail(error: ServiceError): void {
    const { client } = this.#initialChannelCall;
    if (this.#peerAddress === undefined) this.#initialChannelCall.recordEnd(this.#address, error);
    this.end(
      toCallError(this.#context.method.name, error, { client, call: this.#call }),
      error.code,
    );
  }

  #adjustOutstandingCount({ outgoing: { partition } }: PendingItem, delta: number): void {
    this.#outstandingByPartition[partition] =
      (this.#outstandingByPartition[partition] ?? 0) + delta;
  }

  #adjustAwaited({ outgoing }: PendingItem, delta: number): void {
    if (outgoing.isLongRunning === true) this.#longRunningItemCount += delta;
    else this.awaitedBytes += delta * outgoing.request.length;
  }

  /**
   * Retires the stream if it is old, idle or silent. If the peer does not end a retired stream although no
   * caller is waiting, the stream is cancelled.
   */
  #scheduleAgeCheck(): Timer {
    const {
      retries: { clock },
      method,
    } = this.#context;
    const lastItemId = this.#lastItemId;
    return clock.setTimer(method.ageCheckIntervalMs, () => {
      const nowMs = clock.monotonicMs();
      if (this.#state === "retired" && !this.#isAwaited) {
        this.end(
          connectionLost(method.name, "the authority did not end the stream"),
          Code.CANCELLED,
        );
        return;
      }
      const isSilent =
        this.#state === "open" &&
        this.#peerAddress === undefined &&
        nowMs - this.#openedAtMs >= RESPONSE_WAIT_MS &&
        this.isConnected;
      if (isSilent) this.#silentAtMs = nowMs;
      const isQuiet = lastItemId === this.#lastItemId;
      if (isSilent || (isQuiet && !this.#isAwaited) || nowMs >= this.#retiresAtMs) this.retire();
      const isStalled = isQuiet && nowMs - this.#lastResponseAtMs >= RESPONSE_WAIT_MS;
      // Traefik reports that it has lost the instance only when the client next writes (P-113).
      if (isStalled && this.#state === "open" && this.#peerAddress !== undefined) this.#send([]);
      this.#ageCheckTimer = this.#scheduleAgeCheck();
    });
  }
}

/** Returns an item's reply or its error, and its status code. */
function decodeResult(
  { field, bytes }: ResultFrame,
  { outgoing }: PendingItem,
): { readonly reply?: unknown; readonly error?: SessionAuthorityError; readonly code: number } {
  try {
    if (field === outgoing.method.field) return { reply: outgoing.read(bytes), code: Code.OK };
    if (field !== ITEM_STATUS_FIELD) throw unusableReply("a stream item has no result");
    const status = Status.decode(bytes);
    return { error: fromItemStatus(outgoing.method.name, status), code: status.code };
  } catch (thrown) {
    return { error: toSessionAuthorityError(thrown), code: Code.OK };
  }
}
