import {
  SessionServiceService,
  type StreamValidationsRequest,
  type StreamValidationsRequest_Item,
  type ValidateSessionRequest,
} from "@coatcheck/proto";
import { status as GrpcCode, type handleBidiStreamingCall } from "@grpc/grpc-js";

import type { Caller } from "../../configuration/callers/caller.js";
import { callerKey } from "../../overload/limits/caller-key.js";
import type { CallQueue } from "../../overload/queues/call-queue.js";
import type { LoadShedder } from "../../overload/shedding/load-shedder.js";
import type { AuditOrigin } from "../../store/commands/common.js";
import { authorize } from "../auth/authorization.js";
import { measureCall } from "../pipeline/call-meter.js";
import { type CallTracer, withTracedStore } from "../pipeline/call-tracer.js";
import type { PipelineContext } from "../pipeline/pipeline-context.js";
import type { ValidationStreamRegistry } from "../pipeline/validation-stream-registry.js";
import {
  endCall,
  OUTSTANDING_ITEMS_MAX,
  type ValidationCall,
  type ValidationStream,
} from "../pipeline/validation-stream.js";
import { refuseUndecodable, requestSize } from "../validation/decode-errors.js";
import { invalidField } from "../validation/field-rules.js";
import { encodeFailure } from "../wire/item-results.js";
import { NotStartedError, type RpcError, toLoggedRpcError } from "../wire/status.js";
import type { SessionContext } from "./session-context.js";
import { validateSession } from "./validate-session.js";

/*
 * StreamValidations serves each item like a ValidateSession call (pipeline/unary.ts), with the same
 * checks in the same order (P-120, S-64). Metrics, traces and the audit trail also record an item
 * under that method, so that operators see all validations in one place. The stream itself is
 * measured only until it is accepted, because its lifetime is not a latency.
 */

const UNARY_METHOD_PATH = SessionServiceService.validateSession.path;
const UNARY_METHOD_NAME = UNARY_METHOD_PATH.slice(1);

/** The cost of an item in the call queue, and the message size that counts as one item. */
const QUEUE_COST_PER_ITEM = 0.25;
const REQUEST_BYTES_PER_ITEM = 1024;

type StreamCall = ValidationCall<StreamValidationsRequest>;

interface StreamContext {
  readonly sessionContext: SessionContext;
  readonly pipeline: PipelineContext;
  readonly streams: ValidationStreamRegistry;
  readonly queue: CallQueue;
  readonly shedder: Pick<LoadShedder, "shed">;
}

/** The caller of a stream, under the current configuration. */
interface CallerIdentity {
  readonly caller: Caller;
  readonly callerKey: string;
  readonly origin: AuditOrigin;
}

interface PendingItem {
  readonly id: number;
  readonly request: ValidateSessionRequest | undefined;
  /** The caller at the time when the item started. */
  readonly identity: CallerIdentity;
  readonly arrivedAtMs: number;
  readonly deadlineMs: number;
  span: ReturnType<CallTracer["startSpan"]>;
  /** The item's weight in the load, or 0 if it was not admitted. */
  loadWeight: number;
}

export function streamValidations(
  context: StreamContext,
): handleBidiStreamingCall<StreamValidationsRequest, Buffer> {
  const { pipeline, streams } = context;
  return (call) => {
    const recordCallMetrics = measureCall(pipeline, call);
    try {
      const identity = identityOf(call, pipeline.admission.authorizeCall(call, undefined));
      const stream = streams.open(call, identity.callerKey);
      new StreamItemReader(context, { call, stream }, identity).start();
      recordCallMetrics();
    } catch (error) {
      const rpcError = toLoggedRpcError(error, call.getPath(), pipeline.log);
      recordCallMetrics(rpcError);
      pipeline.deniedCalls.recordCall(call, undefined, rpcError);
      endCall(call, rpcError, pipeline.clock);
    }
  };
}

function identityOf(call: StreamCall, caller: Caller): CallerIdentity {
  return {
    caller,
    callerKey: callerKey(caller, call.getPeer()),
    origin: { method: UNARY_METHOD_NAME, caller: caller.name },
  };
}

/** Reads the request messages of one stream and serves their items. */
class StreamItemReader {
  readonly #context: StreamContext;
  readonly #pipeline: PipelineContext;
  readonly #call: StreamCall;
  readonly #stream: ValidationStream;
  #identity: CallerIdentity;
  #lastItemId = 0;

  constructor(
    context: StreamContext,
    openStream: { call: StreamCall; stream: ValidationStream },
    identity: CallerIdentity,
  ) {
    this.#context = context;
    this.#pipeline = context.pipeline;
    this.#call = openStream.call;
    this.#stream = openStream.stream;
    this.#identity = identity;
  }

  start(): void {
    this.#call.on("data", (message: StreamValidationsRequest) => {
      if (this.#stream.isAccepting) this.#receive(message);
    });
    this.#call.on("end", () => {
      this.#stream.finish("ok");
    });
    this.#pipeline.reauthorizer
      .run(this.#reauthenticate.bind(this), () => this.#stream.ended)
      .catch(this.#failStream.bind(this));
  }

  /** Applies a reloaded configuration to all later items. */
  #reauthenticate(): void {
    if (!this.#stream.isAccepting) return;
    try {
      this.#identity = identityOf(this.#call, this.#pipeline.admission.identifyCaller(this.#call));
    } catch (error) {
      // The client may have a newer key, which only a new stream can carry.
      this.#stream.retire();
      this.#failStream(error);
    }
  }

  #receive(message: StreamValidationsRequest): void {
    try {
      this.#checkMessage(message);
    } catch (error) {
      this.#failStream(error);
      return;
    }
    const arrivedAtMs = this.#pipeline.clock.monotonicMs();
    const { items } = message;
    if (items.length === 0) return;
    const { queue, shedder } = this.#context;
    const queueCostInCalls =
      QUEUE_COST_PER_ITEM *
      Math.max(items.length, Math.ceil(requestSize(message) / REQUEST_BYTES_PER_ITEM));
    this.#stream.acceptItems(items.length);
    const serveItems = (): boolean => {
      for (const item of items)
        this.#serveItem(this.#toPendingItem(item, arrivedAtMs), item.traceparent);
      return true;
    };
    if (queue.tryStart(queueCostInCalls)) {
      serveItems();
      return;
    }
    const shedItems = (): void => {
      for (const item of items)
        this.#rejectItem(this.#toPendingItem(item, arrivedAtMs), shedder.shed(UNARY_METHOD_PATH));
    };
    queue.add(this.#identity.callerKey, {
      cost: queueCostInCalls,
      start: serveItems,
      refuse: shedItems,
    });
  }

  /** Throws if a message violates the stream's protocol. None of its items is then processed. */
  #checkMessage(message: StreamValidationsRequest): void {
    refuseUndecodable(message);
    if (this.#stream.outstanding + message.items.length > OUTSTANDING_ITEMS_MAX) {
      throw invalidField(
        "items",
        `at most ${OUTSTANDING_ITEMS_MAX}, including all outstanding items`,
      );
    }
    for (const { id } of message.items) {
      if (id <= this.#lastItemId) {
        throw invalidField("items.id", "greater than zero and than every earlier id on the stream");
      }
      this.#lastItemId = id;
    }
  }

  #failStream(error: unknown): void {
    const rpcError = toLoggedRpcError(error, this.#call.getPath(), this.#pipeline.log);
    this.#pipeline.deniedCalls.recordCall(this.#call, undefined, rpcError);
    this.#stream.finish(rpcError);
  }

  #toPendingItem(
    { id, request, timeoutMs }: StreamValidationsRequest_Item,
    arrivedAtMs: number,
  ): PendingItem {
    const deadlineMs = timeoutMs === 0 ? Infinity : arrivedAtMs + timeoutMs;
    const identity = this.#identity;
    return { id, request, identity, arrivedAtMs, deadlineMs, span: undefined, loadWeight: 0 };
  }

  /** Validates one item and queues its result. */
  #serveItem(item: PendingItem, traceparent: string): void {
    try {
      this.#admitAndValidate(item, traceparent).then(
        (response) => {
          this.#completeItem(item, response, undefined);
        },
        (error: unknown) => {
          this.#rejectItem(item, error);
        },
      );
    } catch (error) {
      this.#rejectItem(item, error);
    }
  }

  /** Admits an item and starts its validation. Throws if the item is not admitted. */
  #admitAndValidate(item: PendingItem, traceparent: string): Promise<Buffer> {
    const { admission, clock, tracer } = this.#pipeline;
    const { request, identity } = item;
    if (request === undefined) throw invalidField("items.request", "set");
    authorize(identity.caller, UNARY_METHOD_PATH, request);
    item.span = tracer?.startSpan(UNARY_METHOD_PATH, traceparent);
    item.loadWeight = admission.acquireCapacity(UNARY_METHOD_PATH, request, identity.callerKey);
    if (this.#call.cancelled || clock.monotonicMs() >= item.deadlineMs) {
      throw new NotStartedError(this.#call.cancelled);
    }
    return item.span === undefined
      ? validateSession(this.#context.sessionContext, request, identity)
      : item.span.run(() =>
          validateSession(withTracedStore(this.#context.sessionContext), request, identity),
        );
  }

  #rejectItem(item: PendingItem, error: unknown): void {
    const failure = toLoggedRpcError(error, UNARY_METHOD_PATH, this.#pipeline.log);
    this.#pipeline.deniedCalls.recordItem(item.identity.origin, item.request, failure);
    this.#completeItem(item, encodeFailure(failure), failure);
  }

  #completeItem(item: PendingItem, encodedResult: Uint8Array, failure: RpcError | undefined): void {
    const { admission, clock, meter } = this.#pipeline;
    if (item.loadWeight > 0) admission.releaseCapacity(item.identity.callerKey, item.loadWeight);
    const nowMs = clock.monotonicMs();
    // As for a unary call, record CANCELLED if the client has stopped waiting.
    const isAbandoned = this.#call.cancelled || nowMs >= item.deadlineMs;
    const code = isAbandoned ? GrpcCode.CANCELLED : (failure?.code ?? GrpcCode.OK);
    const reason = failure?.reason;
    meter.finished({
      method: UNARY_METHOD_NAME,
      durationMs: nowMs - item.arrivedAtMs,
      code,
      reason,
    });
    item.span?.end(code, reason);
    this.#stream.send({ id: item.id, isFailure: failure !== undefined, bytes: encodedResult });
  }
}
