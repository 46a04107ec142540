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
const INITIAL_CREDIT = 16;
const CREDIT_MAX = 256;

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
const CHECK_INTERVAL_MS = 2_000;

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
  readonly wasAccepted: boolean;
}

/** The callbacks of a stream. None is called after `onEnd`. */
interface StreamListener {
  /** Called for an item whose result is an error. */
  onFailure(item: PendingItem, error: SessionAuthorityError, isChannelReplaced: boolean): void;
  /** Called after each response, which may have freed credit. */
  onResponse(): void;
  onEnd(stream: ValidationStream, end: StreamEnd): void;
}

/**
 * One StreamValidations call. It numbers the items, enforces the credit and matches each result
 * with the send that it belongs to (P-111, P-112).
 */
export class ValidationStream {
  readonly #context: CallContext<SessionServiceClient>;
  readonly #listener: StreamListener;
  readonly #openingCall: ChannelCall;
  readonly #call: ClientDuplexStream<Buffer, StreamValidationsResponse>;
  readonly #outstanding = new Map<number, SentItem>();
  readonly #outstandingByPartition = new Uint16Array(PARTITION_COUNT);
  readonly #retiresAtMs: number;
  #state: "open" | "retired" | "ended" = "open";
  #credit: number;
  #lastId = 0;
  #expiredCount = 0;
  #sentBytes = 0;
  #lastResponseAtMs = -Infinity;
  #peer: string | undefined;
  #ageTimer: Timer;

  constructor(
    context: CallContext<SessionServiceClient>,
    listener: StreamListener,
    replaced: ValidationStream | undefined,
  ) {
    const { clock, randomness } = context.retries;
    // If the authority has lowered the credit under load, a routine replacement must not raise it.
    this.#credit = Math.min(INITIAL_CREDIT, replaced ? replaced.#credit : Infinity);
    this.#context = context;
    this.#listener = listener;
    this.#openingCall = context.channel.call();
    this.#retiresAtMs = clock.monotonicMs() + STREAM_LIFETIME_MIN_MS * (1 + randomness.fraction());
    this.#call = this.#openingCall.client.makeBidiStreamRequest(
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
    this.#ageTimer = this.#scheduleAgeCheck();
  }

  /** The address of the authority instance, or the channel's target until there is a connection. */
  get #address(): string {
    return this.#peer ?? this.#call.getPeer();
  }

  /**
   * False if new items need another stream: this one is retired, its channel was replaced, or items
   * past their deadline hold half of its credit.
   */
  get isUsable(): boolean {
    return (
      this.#state === "open" && !this.#isChannelReplaced && 2 * this.#expiredCount < this.#credit
    );
  }

  get #isChannelReplaced(): boolean {
    return this.#openingCall.client !== this.#context.channel.client;
  }

  /**
   * True if there is credit for an item of this partition. A partition may hold no more credit than
   * is still free, so frozen partitions always leave some for the others.
   *
   * @public Called through an interface in validation-backlog.ts.
   */
  hasCapacityFor(partition: number): boolean {
    return (this.#outstandingByPartition[partition] ?? 0) < this.#credit - this.#outstanding.size;
  }

  /** Writes one message with as many items as fit. Returns true if more could be written now. */
  write(backlog: ValidationBacklog): boolean {
    const nowMs = this.#context.retries.clock.monotonicMs();
    const items: StreamValidationsRequest["items"] = [];
    let channelCall: ChannelCall | undefined;
    let bytes = 0;
    while (bytes < MESSAGE_BYTES_MAX) {
      const item = backlog.take(this, nowMs);
      if (item === undefined) break;
      if (item.endsAtMs <= nowMs || !item.outgoing.isNeeded()) {
        item.reject(expiredInQueue(item));
        continue;
      }
      channelCall ??= this.#context.channel.call();
      items.push(this.#send(item, channelCall, nowMs));
      bytes += maxEncodedBytes(item.outgoing.call);
    }
    if (items.length === 0) return false;
    const message = Buffer.from(StreamValidationsRequest.encode({ items }).finish());
    this.#call.write(message);
    this.#sentBytes += message.length + 5;
    if (this.#sentBytes >= STREAM_BYTES_MAX) this.retire();
    return bytes >= MESSAGE_BYTES_MAX || this.#state !== "open";
  }

  /** Fails the items whose deadline has passed. Returns the next deadline, or infinity. */
  expire(nowMs: number): number {
    let nextMs = Infinity;
    for (const sent of this.#outstanding.values()) {
      if (sent.isExpired) continue;
      if (sent.item.endsAtMs <= nowMs) this.#timeOut(sent);
      else nextMs = Math.min(nextMs, sent.item.endsAtMs);
    }
    return nextMs;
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
    this.#ageTimer.cancel();
    this.#call.cancel();
    const live = [...this.#outstanding.values()].filter(({ isExpired }) => !isExpired);
    this.#outstanding.clear();
    for (const { span } of live) span?.end(Code[code]);
    const items = live.map(({ item }) => item);
    this.#listener.onEnd(this, { error, items, wasAccepted: this.#peer !== undefined });
  }

  #send(
    item: PendingItem,
    channelCall: ChannelCall,
    sentAtMs: number,
  ): StreamValidationsRequest["items"][number] {
    const { tracer } = this.#context;
    const { outgoing, parents } = item;
    const span = tracer && parents && startCallSpan(tracer, SPAN_NAME, parents);
    const id = ++this.#lastId;
    this.#outstanding.set(id, { item, channelCall, sentAtMs, span, isExpired: false });
    this.#addOutstanding(item, 1);
    outgoing.onSend();
    return {
      id,
      request: toValidateRequest(outgoing.call),
      timeoutMs: Math.ceil(item.endsAtMs - sentAtMs),
      traceparent: span?.traceparent ?? "",
    };
  }

  #receive({ items, credit, retiring }: StreamValidationsResponse): void {
    this.#peer ??= this.#call.getPeer();
    this.#lastResponseAtMs = this.#context.retries.clock.monotonicMs();
    this.#credit = Math.min(Math.max(1, credit), CREDIT_MAX);
    if (retiring) this.retire();
    for (const { id, result } of items) {
      const sent = this.#outstanding.get(id);
      if (sent === undefined) {
        // The peer has lost track of the ids, so its other results cannot be trusted either.
        this.end(unusableReply(`no validation with the id ${id} is outstanding`), Code.INTERNAL);
        return;
      }
      this.#outstanding.delete(id);
      this.#addOutstanding(sent.item, -1);
      if (sent.isExpired) this.#expiredCount -= 1;
      this.#complete(sent, result);
    }
    this.#listener.onResponse();
  }

  #complete(sent: SentItem, result: StreamValidationsResponse["items"][number]["result"]): void {
    const { item, channelCall, span } = sent;
    // Even an error proves that the connection works.
    channelCall.recordEnd(this.#address, null);
    const reply = decodeResult(result, item.outgoing.call);
    const isFailure = reply instanceof SessionAuthorityError;
    if (sent.isExpired) {
      if (!isFailure) item.outgoing.onLate(reply);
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

  #timeOut(sent: SentItem): void {
    const { item, sentAtMs } = sent;
    const { deadlineMs } = item.outgoing;
    sent.isExpired = true;
    this.#expiredCount += 1;
    sent.span?.end(Code[Code.DEADLINE_EXCEEDED]);
    // A timeout says nothing about the connection if the peer has responded since the item was
    // written, or if the item spent most of its deadline in the queue (P-116).
    const isSilent =
      this.#lastResponseAtMs <= sentAtMs && item.endsAtMs - sentAtMs >= deadlineMs / 2;
    if (isSilent) {
      sent.channelCall.recordTimeout(this.#address);
      // The next stream goes to the next authority instance.
      this.retire();
    }
    const isConnected = this.#address !== this.#openingCall.client.getChannel().getTarget();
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
    const { client } = this.#openingCall;
    if (this.#peer === undefined) this.#openingCall.recordEnd(this.#address, error);
    this.end(toCallError(METHOD, error, { client, call: this.#call }), error.code);
  }

  #addOutstanding({ outgoing: { partition } }: PendingItem, change: number): void {
    this.#outstandingByPartition[partition] =
      (this.#outstandingByPartition[partition] ?? 0) + change;
  }

  /**
   * Retires the stream if it is old or idle. If the peer does not end a retired stream although no
   * caller is waiting, the stream is cancelled.
   */
  #scheduleAgeCheck(): Timer {
    const { clock } = this.#context.retries;
    const lastId = this.#lastId;
    return clock.setTimer(CHECK_INTERVAL_MS, () => {
      if (this.#state === "retired" && this.#outstanding.size === this.#expiredCount) {
        this.end(connectionLost(METHOD, "the authority did not end the stream"), Code.CANCELLED);
        return;
      }
      if (lastId === this.#lastId || clock.monotonicMs() >= this.#retiresAtMs) this.retire();
      this.#ageTimer = this.#scheduleAgeCheck();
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
