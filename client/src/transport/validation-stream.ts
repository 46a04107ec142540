import {
  SessionServiceService,
  StreamValidationsRequest,
  StreamValidationsResponse,
  type SessionServiceClient,
} from "@coatcheck/proto";
import { status as Code, type ClientDuplexStream, type ServiceError } from "@grpc/grpc-js";

import type { Timer } from "../base/clock.js";
import { SessionAuthorityError, toSessionAuthorityError, unusableReply } from "../base/errors.js";
import { PARTITION_COUNT } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import { startCallSpan } from "../telemetry/tracing/spans.js";
import { connectionLost } from "./revocation-calls.js";
import { fromItemStatus, neverConnected } from "./service-error.js";
import { fromValidateResponse, toValidateRequest } from "./session-messages.js";
import type { ValidateCall } from "./transport.js";
import { type CallContext, toCallError } from "./unary-call.js";
import { expiredInQueue, type PendingItem, type ValidationBacklog } from "./validation-backlog.js";

const METHOD = "StreamValidations";
/** An item is traced like a unary validation, as on the authority. */
const SPAN_NAME = "coatcheck.v1.SessionService/ValidateSession";

/** The credit of a stream until its first response, and the most that the API allows. */
const INITIAL_FLOW_CREDIT = 16;
const FLOW_CREDIT_MAX = 256;

/** The size at which a message is full. It is well below the smallest `receive_bytes_max`. */
const MESSAGE_BYTES_MAX = 65_536;

/** nginx applies `client_max_body_size`, 1 MB by default, to a whole request stream. */
const STREAM_BYTES_MAX = 524_288;

/**
 * A stream is retired after a random age between this and twice this, in ms. It stays on one
 * authority instance, so an added instance gets validations only from later streams.
 */
const STREAM_LIFETIME_MIN_MS = 4_000;

/** How often the age is checked, in ms. A stream that sent nothing since the last check retires. */
const AGE_CHECK_INTERVAL_MS = 2_000;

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
}

/** The callbacks of a stream. None is called after `onEnd`. */
interface StreamListener {
  /** Called for an item whose result is an error. */
  onFailure(item: PendingItem, error: SessionAuthorityError, isChannelReplaced: boolean): void;
  /** Called after each response, which may have freed credit. */
  onResponse(): void;
  onEnd(stream: ValidationStream, streamEnd: StreamEnd): void;
}

/**
 * One StreamValidations call. It numbers the items, enforces the credit and matches each result
 * with the send that it belongs to (P-111, P-112).
 */
export class ValidationStream {
  readonly #context: CallContext<SessionServiceClient>;
  readonly #listener: StreamListener;
  readonly #initialChannelCall: ChannelCall;
  readonly #call: ClientDuplexStream<Buffer, StreamValidationsResponse>;
  readonly #outstandingItems = new Map<number, SentItem>();
  readonly #outstandingByPartition = new Uint16Array(PARTITION_COUNT);
  readonly #retiresAtMs: number;
  #state: "open" | "retired" | "ended" = "open";
  #flowCredit: number;
  #lastItemId = 0;
  #timedOutItemCount = 0;
  #sentBytes = 0;
  #lastResponseAtMs = -Infinity;
  #peerAddress: string | undefined;
  #ageCheckTimer: Timer;

  constructor(
    context: CallContext<SessionServiceClient>,
    listener: StreamListener,
    previousStream: ValidationStream | undefined,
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
    this.#retiresAtMs = clock.monotonicMs() + STREAM_LIFETIME_MIN_MS * (1 + randomness.fraction());
    this.#call = this.#initialChannelCall.client.makeBidiStreamRequest(
      SessionServiceService.streamValidations.path,
      (message: Buffer) => message,
      (message) => StreamValidationsResponse.decode(message),
    );
    this.#call.on("data", (response: StreamValidationsResponse) => {
      if (this.#state !== "ended") this.#receive(response);
    });
    // grpc-js emits an error even after a cancel, and an unhandled error would crash the process.
    this.#call.on("error", (error: ServiceError) => {
      if (this.#state !== "ended") this.#fail(error);
    });
    this.#call.on("end", () => {
      this.end(connectionLost(METHOD, "the authority closed the stream"), Code.UNAVAILABLE);
    });
    this.#ageCheckTimer = this.#scheduleAgeCheck();
  }

  /** The address of the authority instance, or the channel's target until there is a connection. */
  get #address(): string {
    return this.#peerAddress ?? this.#call.getPeer();
  }

  /**
   * False if new items need another stream: this one is retired, its channel was replaced, or items
   * past their deadline hold half of its credit.
   */
  get isUsable(): boolean {
    return (
      this.#state === "open" &&
      !this.#isChannelReplaced &&
      2 * this.#timedOutItemCount < this.#flowCredit
    );
  }

  get #isChannelReplaced(): boolean {
    return this.#initialChannelCall.client !== this.#context.channel.client;
  }

  /**
   * True if there is credit for an item of this partition. A partition may hold no more credit than
   * is still free, so frozen partitions always leave some for the others.
   *
   * @public Called through an interface in validation-backlog.ts.
   */
  hasCapacityFor(partition: number): boolean {
    return (
      (this.#outstandingByPartition[partition] ?? 0) <
      this.#flowCredit - this.#outstandingItems.size
    );
  }

  /** Writes one message with as many items as fit. Returns true if more could be written now. */
  write(backlog: ValidationBacklog): boolean {
    const nowMs = this.#context.retries.clock.monotonicMs();
    const items: StreamValidationsRequest["items"] = [];
    let channelCall: ChannelCall | undefined;
    let messageBytes = 0;
    while (messageBytes < MESSAGE_BYTES_MAX) {
      const item = backlog.take(this, nowMs);
      if (item === undefined) break;
      if (item.deadlineAtMs <= nowMs || !item.validation.isNeeded()) {
        item.reject(expiredInQueue(item));
        continue;
      }
      channelCall ??= this.#context.channel.call();
      items.push(this.#registerItem(item, channelCall, nowMs));
      messageBytes += maxEncodedBytes(item.validation.call);
    }
    if (items.length === 0) return false;
    const message = Buffer.from(StreamValidationsRequest.encode({ items }).finish());
    this.#call.write(message);
    this.#sentBytes += message.length + 5;
    if (this.#sentBytes >= STREAM_BYTES_MAX) this.retire();
    return messageBytes >= MESSAGE_BYTES_MAX || this.#state !== "open";
  }

  /** Fails the items whose deadline has passed. Returns the next deadline, or infinity. */
  expireOverdueItems(nowMs: number): number {
    let nextDeadlineMs = Infinity;
    for (const sentItem of this.#outstandingItems.values()) {
      if (sentItem.isExpired) continue;
      if (sentItem.item.deadlineAtMs <= nowMs) this.#timeOutItem(sentItem);
      else nextDeadlineMs = Math.min(nextDeadlineMs, sentItem.item.deadlineAtMs);
    }
    return nextDeadlineMs;
  }

  /** Half-closes the stream. The outstanding items still get their results. */
  retire(): void {
    if (this.#state !== "open") return;
    this.#state = "retired";
    this.#call.end();
  }

  /** Ends the stream now, and hands the items without a result to the listener. */
  end(error: SessionAuthorityError, code: Code): void {
    if (this.#state === "ended") return;
    this.#state = "ended";
    this.#ageCheckTimer.cancel();
    this.#call.cancel();
    const unexpiredItems = [...this.#outstandingItems.values()].filter(
      ({ isExpired }) => !isExpired,
    );
    this.#outstandingItems.clear();
    for (const { span } of unexpiredItems) span?.end(Code[code]);
    const items = unexpiredItems.map(({ item }) => item);
    this.#listener.onEnd(this, { error, items, hadResponse: this.#peerAddress !== undefined });
  }

  #registerItem(
    item: PendingItem,
    channelCall: ChannelCall,
    sentAtMs: number,
  ): StreamValidationsRequest["items"][number] {
    const { tracer } = this.#context;
    const { validation, parentSpans } = item;
    const span = tracer && parentSpans && startCallSpan(tracer, SPAN_NAME, parentSpans);
    const id = ++this.#lastItemId;
    this.#outstandingItems.set(id, { item, channelCall, sentAtMs, span, isExpired: false });
    this.#adjustOutstandingCount(item, 1);
    validation.onSend();
    return {
      id,
      request: toValidateRequest(validation.call),
      timeoutMs: Math.ceil(item.deadlineAtMs - sentAtMs),
      traceparent: span?.traceparent ?? "",
    };
  }

  #receive({ items, credit, retiring }: StreamValidationsResponse): void {
    this.#peerAddress ??= this.#call.getPeer();
    this.#lastResponseAtMs = this.#context.retries.clock.monotonicMs();
    this.#flowCredit = Math.min(Math.max(1, credit), FLOW_CREDIT_MAX);
    if (retiring) this.retire();
    for (const { id, result } of items) {
      const sentItem = this.#outstandingItems.get(id);
      if (sentItem === undefined) {
        // The peer has lost track of the ids, so its other results cannot be trusted either.
        this.end(unusableReply(`no validation with the id ${id} is outstanding`), Code.INTERNAL);
        return;
      }
      this.#outstandingItems.delete(id);
      this.#adjustOutstandingCount(sentItem.item, -1);
      if (sentItem.isExpired) this.#timedOutItemCount -= 1;
      this.#completeItem(sentItem, result);
    }
    this.#listener.onResponse();
  }

  #completeItem(
    sentItem: SentItem,
    result: StreamValidationsResponse["items"][number]["result"],
  ): void {
    const { item, channelCall, span } = sentItem;
    // Even an error proves that the connection works.
    channelCall.recordEnd(this.#address, null);
    const reply = decodeResult(result, item.validation.call);
    const isFailure = reply instanceof SessionAuthorityError;
    if (sentItem.isExpired) {
      if (!isFailure) item.validation.onLate(reply);
      return;
    }
    span?.end(Code[result?.$case === "status" ? result.value.code : Code.OK] ?? "UNKNOWN");
    if (isFailure) {
      this.#listener.onFailure(item, reply, this.#isChannelReplaced);
      return;
    }
    this.#context.retries.budget.credit();
    item.resolve(reply);
  }

  #timeOutItem(sentItem: SentItem): void {
    const { item, sentAtMs } = sentItem;
    const { deadlineMs } = item.validation;
    sentItem.isExpired = true;
    this.#timedOutItemCount += 1;
    sentItem.span?.end(Code[Code.DEADLINE_EXCEEDED]);
    // A timeout says nothing about the connection if the peer has responded since the item was
    // written, or if the item spent most of its deadline in the queue (P-116).
    const isPeerUnresponsive =
      this.#lastResponseAtMs <= sentAtMs && item.deadlineAtMs - sentAtMs >= deadlineMs / 2;
    if (isPeerUnresponsive) {
      sentItem.channelCall.recordTimeout(this.#address);
      // The next stream goes to the next authority instance.
      this.retire();
    }
    const isConnected = this.#address !== this.#initialChannelCall.client.getChannel().getTarget();
    item.reject(
      isConnected || item.mayHaveApplied
        ? new SessionAuthorityError({
            reason: "timeout",
            applied: "unknown",
            message: `${METHOD} failed: no response from the authority within ${Math.round(deadlineMs)} ms`,
          })
        : neverConnected(METHOD, "connect-timeout"),
    );
  }

  #fail(error: ServiceError): void {
    const { client } = this.#initialChannelCall;
    if (this.#peerAddress === undefined) this.#initialChannelCall.recordEnd(this.#address, error);
    this.end(toCallError(METHOD, error, { client, call: this.#call }), error.code);
  }

  #adjustOutstandingCount({ validation: { partition } }: PendingItem, delta: number): void {
    this.#outstandingByPartition[partition] =
      (this.#outstandingByPartition[partition] ?? 0) + delta;
  }

  /**
   * Retires the stream if it is old or idle. If the peer does not end a retired stream although no
   * caller is waiting, the stream is cancelled.
   */
  #scheduleAgeCheck(): Timer {
    const { clock } = this.#context.retries;
    const lastItemId = this.#lastItemId;
    return clock.setTimer(AGE_CHECK_INTERVAL_MS, () => {
      if (this.#state === "retired" && this.#outstandingItems.size === this.#timedOutItemCount) {
        this.end(connectionLost(METHOD, "the authority did not end the stream"), Code.CANCELLED);
        return;
      }
      if (lastItemId === this.#lastItemId || clock.monotonicMs() >= this.#retiresAtMs)
        this.retire();
      this.#ageCheckTimer = this.#scheduleAgeCheck();
    });
  }
}

function decodeResult(
  result: StreamValidationsResponse["items"][number]["result"],
  call: ValidateCall,
): ValidationReply | SessionAuthorityError {
  if (result === undefined) return unusableReply("a stream item has no result");
  if (result.$case === "status") return fromItemStatus(METHOD, result.value);
  try {
    return fromValidateResponse(result.value, call);
  } catch (thrown) {
    return toSessionAuthorityError(thrown);
  }
}

/** An upper bound on an item's encoded size. Only the list of tenants can be long. */
function maxEncodedBytes({ anyTenant }: ValidateCall): number {
  return 384 + 132 * (anyTenant?.length ?? 0);
}
