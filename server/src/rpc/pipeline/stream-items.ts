import { decodeRequestFrames, type RequestFrame } from "@coatcheck/proto/internal/item-frames";
import { isExpiringWrite } from "@coatcheck/proto/internal/write-deadlines";
import type { handleBidiStreamingCall, MethodDefinition } from "@grpc/grpc-js";

import { toLoggedRpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { callerKey } from "../../overload/limits/caller-key.ts";
import type { Backpressure } from "../../overload/queues/backpressure.ts";
import type { LoadShedder } from "../../overload/shedding/load-shedder.ts";
import { decodeRequest, refuseUndecodable } from "../validation/decode-errors.ts";
import { invalidField } from "../validation/field-rules.ts";
import {
  AdmittedItem,
  type CallerIdentity,
  type ItemMethod,
  type ItemSource,
} from "./admitted-item.ts";
import { measureCall } from "./call-meter.ts";
import { sendClockReading, statedTimeMs } from "./instance-clock.ts";
import type { ItemStreamRegistry } from "./item-stream-registry.ts";
import {
  endCall,
  type ItemStream,
  type ItemStreamCall,
  OUTSTANDING_ITEMS_MAX,
} from "./item-stream.ts";
import type { PipelineContext } from "./pipeline-context.ts";

/*
 * Accepts an item stream, and reads its items (P-120). The stream itself is measured only
 * until it is accepted, because its lifetime is not a latency.
 */

/** The message size that counts as one item in the call queue. */
const REQUEST_BYTES_PER_ITEM = 1024;

export interface StreamContext {
  readonly pipeline: PipelineContext;
  readonly streams: ItemStreamRegistry;
  readonly backpressure: Pick<Backpressure, "queue" | "budget">;
  readonly shedder: Pick<LoadShedder, "shed">;
}

/** What one streaming method carries. */
interface StreamMethod {
  /** Returns the methods of a new stream. An item without a request is counted under the first. */
  readonly methods: () => readonly [ItemMethod, ...ItemMethod[]];
  /**
   * The number of unary calls that an item counts as in the call queue. Items with `priority`
   * bypass that queue and the concurrency budget, as unary revocations do (P-119).
   */
  readonly queueCost: number | "priority";
}

/** Creates the grpc-js handler of a streaming method. */
export function streamItems(
  context: StreamContext,
  method: StreamMethod,
): handleBidiStreamingCall<Buffer, Buffer> {
  const { pipeline, streams, backpressure } = context;
  function creditOf(stream: ItemStream): number {
    if (method.queueCost === "priority") return OUTSTANDING_ITEMS_MAX;
    backpressure.budget.markActive(stream);
    return Math.min(OUTSTANDING_ITEMS_MAX, backpressure.budget.slotsOf(stream.callerKey));
  }
  return (call) => {
    const recordCallMetrics = measureCall(pipeline, call);
    try {
      const identity = identityOf(call, pipeline.admission.authorizeCall(call, undefined));
      const stream = streams.open(call, { callerKey: identity.callerKey, creditOf });
      sendClockReading(call, pipeline.clock);
      new StreamItemReader(context, { call, stream, method }, identity).start();
      recordCallMetrics();
    } catch (error) {
      const rpcError = toLoggedRpcError(error, call.getPath(), pipeline.log);
      recordCallMetrics(rpcError);
      pipeline.deniedCalls.recordCall(call, undefined, rpcError);
      endCall(call, rpcError, pipeline.clock);
    }
  };
}

/** Defines a streaming method whose messages grpc-js passes through, as `streamItems` needs. */
export function withoutCodec(
  method: Pick<MethodDefinition<Buffer, Buffer>, "path" | "requestStream" | "responseStream">,
): MethodDefinition<Buffer, Buffer> {
  return {
    ...method,
    requestSerialize: unchanged,
    requestDeserialize: unchanged,
    responseSerialize: unchanged,
    responseDeserialize: unchanged,
  };
}

function unchanged(bytes: Buffer): Buffer {
  return bytes;
}

function identityOf(call: ItemStreamCall, caller: Caller): CallerIdentity {
  return { caller, callerKey: callerKey(caller, call) };
}

/** Reads the request messages of one stream and serves their items. */
class StreamItemReader {
  readonly #context: StreamContext;
  readonly #pipeline: PipelineContext;
  readonly #call: ItemStreamCall;
  readonly #stream: ItemStream;
  readonly #queueCost: StreamMethod["queueCost"];
  readonly #methods: ReturnType<StreamMethod["methods"]>;
  readonly #methodsByField: ReadonlyMap<number, ItemMethod>;
  readonly #openedAtMs: number = Infinity;
  /** True if only a cancellation can reveal that the stream's writes are late. */
  readonly #awaitsCancellation: boolean = false;
  #identity: CallerIdentity;
  #lastItemId = 0;

  constructor(
    context: StreamContext,
    openStream: { call: ItemStreamCall; stream: ItemStream; method: StreamMethod },
    identity: CallerIdentity,
  ) {
    this.#context = context;
    this.#pipeline = context.pipeline;
    this.#call = openStream.call;
    this.#stream = openStream.stream;
    this.#queueCost = openStream.method.queueCost;
    this.#methods = openStream.method.methods();
    this.#methodsByField = new Map(this.#methods.map((method) => [method.field, method]));
    this.#identity = identity;
    if (isExpiringWrite(this.#stream.path)) {
      const statedMs = statedTimeMs(this.#call);
      this.#openedAtMs = Math.min(statedMs, this.#pipeline.clock.monotonicMs());
      this.#awaitsCancellation = statedMs === Infinity;
    }
  }

  start(): void {
    this.#call.on("data", (message: Buffer) => {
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

  #receive(message: Buffer): void {
    let frames: RequestFrame[];
    try {
      frames = this.#readMessage(message);
    } catch (error) {
      this.#failStream(error);
      return;
    }
    if (frames.length === 0) return;
    const { backpressure, shedder } = this.#context;
    const queueCost = this.#queueCost;
    this.#stream.acceptItems(frames.length);
    const source: ItemSource = {
      pipeline: this.#pipeline,
      stream: this.#stream,
      arrivedAtMs: this.#pipeline.clock.monotonicMs(),
      openedAtMs: this.#openedAtMs,
      unfinishedItems: frames.length,
      release: this.#stream.retainMessage(message.length),
    };
    const itemOf = (frame: RequestFrame): AdmittedItem =>
      new AdmittedItem(source, this.#identity, {
        frame,
        method: this.#methodsByField.get(frame.field) ?? this.#methods[0],
      });
    function serveItems(): boolean {
      for (const frame of frames) itemOf(frame).serve();
      return true;
    }
    if (queueCost === "priority") {
      serveItems();
      return;
    }
    const cost =
      queueCost * Math.max(frames.length, Math.ceil(message.length / REQUEST_BYTES_PER_ITEM));
    if (backpressure.queue.tryStart(cost)) {
      // After a stall, the cancellation may be right behind this message, and still unread.
      if (this.#awaitsCancellation) setImmediate(serveItems);
      else serveItems();
      return;
    }
    function shedItems(): void {
      for (const item of frames.map(itemOf)) item.fail(shedder.shed(item.path));
    }
    backpressure.queue.add(this.#identity.callerKey, {
      cost,
      start: serveItems,
      refuse: shedItems,
    });
  }

  /** Throws if a message violates the stream's protocol. None of its items is then processed. */
  #readMessage(message: Buffer): RequestFrame[] {
    const frames = decodeRequest(
      (bytes) => decodeRequestFrames(bytes, this.#methodsByField),
      message,
    );
    refuseUndecodable(frames);
    if (this.#stream.outstanding + frames.length > OUTSTANDING_ITEMS_MAX) {
      throw invalidField(
        "items",
        `at most ${OUTSTANDING_ITEMS_MAX}, including all outstanding items`,
      );
    }
    for (const { id } of frames) {
      if (id <= this.#lastItemId) {
        throw invalidField("items.id", "greater than zero and than every earlier id on the stream");
      }
      this.#lastItemId = id;
    }
    return frames;
  }

  #failStream(error: unknown): void {
    const rpcError = toLoggedRpcError(error, this.#call.getPath(), this.#pipeline.log);
    this.#pipeline.deniedCalls.recordCall(this.#call, undefined, rpcError);
    this.#stream.finish(rpcError);
  }
}
