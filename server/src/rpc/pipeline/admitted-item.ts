import { ITEM_STATUS_FIELD, type RequestFrame } from "@coatcheck/proto/internal/item-frames";
import { status as GrpcCode } from "@grpc/grpc-js";

import { NotStartedError, type RpcError, toLoggedRpcError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import { authorize } from "../auth/authorization.ts";
import { decodeRequest, refuseUndecodable } from "../validation/decode-errors.ts";
import { invalidField } from "../validation/field-rules.ts";
import { encodeFailure } from "../wire/item-results.ts";
import type { AdmittedCall } from "./admitted-call.ts";
import type { CallTracer } from "./call-tracer.ts";
import type { ItemStream } from "./item-stream.ts";
import type { PipelineContext } from "./pipeline-context.ts";

/*
 * Serves one item of a stream like a call of its unary method (unary.ts), with the same checks in
 * the same order and the same handler (P-120, S-64). Metrics, traces and the audit trail also record
 * the item under that method, so that operators see all of a method's calls in one place.
 */

/** The context that the handler of an item receives. */
export interface ItemCall extends AdmittedCall {
  /** The item's id on its stream. */
  readonly id: number;
}

/** A unary method whose calls a stream carries. */
export interface ItemMethod<Request = unknown, Response = unknown> {
  readonly path: string;
  /** The path without its leading slash. */
  readonly name: string;
  /** The number of the field that holds an item's request, and its response. */
  readonly field: number;
  readonly decode: (bytes: Uint8Array) => Request;
  handle(request: Request, call: ItemCall): Promise<Response>;
  encode(response: Response): Uint8Array;
}

/** The caller of a stream, under the current configuration. */
export type CallerIdentity = Pick<AdmittedCall, "caller" | "callerKey">;

/** The request message that an item arrived in. */
export interface ItemSource {
  readonly pipeline: PipelineContext;
  readonly stream: ItemStream;
  readonly arrivedAtMs: number;
  /** When the client opened the stream, or Infinity if its items may start late (P-139). */
  readonly openedAtMs: number;
  unfinishedItems: number;
  /** Stops counting the message as held bytes. */
  readonly release: (() => void) | undefined;
}

/** Implements `AdmittedCall` for a stream item, and sends the item's result. */
export class AdmittedItem implements ItemCall {
  readonly caller: Caller;
  readonly callerKey: string;
  readonly origin: AuditOrigin;
  readonly #source: ItemSource;
  readonly #frame: RequestFrame;
  readonly #method: ItemMethod;
  readonly #deadlineAtMs: number;
  #request: unknown;
  #span: ReturnType<CallTracer["startSpan"]>;
  /** The item's weight in the load, or 0 if it does not count as in flight. */
  #weight = 0;

  constructor(
    source: ItemSource,
    { caller, callerKey }: CallerIdentity,
    { frame, method }: { readonly frame: RequestFrame; readonly method: ItemMethod },
  ) {
    this.caller = caller;
    this.callerKey = callerKey;
    this.origin = { method: method.name, caller: caller.name };
    this.#source = source;
    this.#frame = frame;
    this.#method = method;
    this.#deadlineAtMs = frame.timeoutMs === 0 ? Infinity : source.arrivedAtMs + frame.timeoutMs;
  }

  get id(): number {
    return this.#frame.id;
  }

  /** The gRPC path of the item's unary method. */
  get path(): string {
    return this.#method.path;
  }

  isAwaited(): boolean {
    return this.leftMs() > 0 && !this.#source.stream.isCancelled;
  }

  leftMs(): number {
    return this.#deadlineAtMs - this.#source.pipeline.clock.monotonicMs();
  }

  leave(): void {
    if (this.#weight > 0)
      this.#source.pipeline.admission.shedder.leave(this.callerKey, this.#weight);
    this.#weight = 0;
  }

  check(): void {
    const { openedAtMs, pipeline } = this.#source;
    const startByMs = openedAtMs + (this.#frame.deadlineMs ?? Infinity);
    if (startByMs < Infinity && pipeline.clock.monotonicMs() >= startByMs)
      throw new NotStartedError(false);
    if (!this.isAwaited()) throw new NotStartedError(this.leftMs() > 0);
  }

  /** Admits the item, runs its handler and queues its result. */
  serve(): void {
    try {
      this.#admitAndRun().then(
        (response) => {
          this.#succeed(response);
        },
        (error: unknown) => {
          this.fail(error);
        },
      );
    } catch (error) {
      this.fail(error);
    }
  }

  /** Queues an error as the item's result. */
  fail(error: unknown): void {
    const { log, deniedCalls } = this.#source.pipeline;
    const failure = toLoggedRpcError(error, this.path, log);
    deniedCalls.recordItem(this.origin, this.#request, failure);
    this.#complete(encodeFailure(failure), failure);
  }

  #admitAndRun(): Promise<unknown> {
    const { admission, tracer } = this.#source.pipeline;
    const method = this.#method;
    const { field, bytes, traceparent } = this.#frame;
    if (field !== method.field) throw invalidField("items.request", "set");
    const request = (this.#request = decodeRequest(method.decode, bytes));
    refuseUndecodable(request);
    authorize(this.caller, method.path, request);
    this.#span = tracer?.startSpan(method.path, traceparent);
    this.#weight = admission.acquireCapacity(method.path, request, this.callerKey);
    this.check();
    return this.#span === undefined
      ? method.handle(request, this)
      : this.#span.run(() => method.handle(request, this));
  }

  #succeed(response: unknown): void {
    let bytes: Uint8Array;
    try {
      bytes = this.#method.encode(response);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.#complete(bytes, undefined);
  }

  #complete(bytes: Uint8Array, failure: RpcError | undefined): void {
    const source = this.#source;
    const { clock, meter } = source.pipeline;
    this.leave();
    source.unfinishedItems -= 1;
    if (source.unfinishedItems === 0) source.release?.();
    const nowMs = clock.monotonicMs();
    // As for a unary call, record CANCELLED if the client has stopped waiting.
    const isAbandoned = source.stream.isCancelled || nowMs >= this.#deadlineAtMs;
    const code = isAbandoned ? GrpcCode.CANCELLED : (failure?.code ?? GrpcCode.OK);
    const reason = failure?.reason;
    const { name, field } = this.#method;
    meter.finished({ method: name, durationMs: nowMs - source.arrivedAtMs, code, reason });
    this.#span?.end(code, reason);
    source.stream.send({ id: this.#frame.id, field: failure ? ITEM_STATUS_FIELD : field, bytes });
  }
}
