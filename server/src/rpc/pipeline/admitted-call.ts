import type { ServerUnaryCall } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.ts";
import { NotStartedError } from "../../calls/status.ts";
import type { Caller } from "../../configuration/callers/caller.ts";
import { callerKey } from "../../overload/limits/caller-key.ts";
import type { AuditOrigin } from "../../store/commands/common.ts";
import type { AdmissionControl } from "./admission-control.ts";

/** The context that the handler of a unary call or of a stream item receives. */
export interface AdmittedCall {
  /** The caller, which is authorized for this method and for the tenants in the request. */
  readonly caller: Caller;
  /** The key under which limits count this caller's calls. */
  readonly callerKey: string;
  /** The method and the caller's name, for the audit trail. */
  readonly origin: AuditOrigin;
  /** True until the client cancels the call or its deadline passes. */
  isAwaited(): boolean;
  /** Returns the time until the call's deadline in ms, or Infinity if it has none. */
  leftMs(): number;
  /** Stops counting the call as in flight. Use it when the rest of the call only waits. */
  leave(): void;
  /**
   * Throws `NotStartedError` if the call was cancelled or its deadline has passed. Use it only
   * before the first write, because that error tells the client that nothing was applied. Only this
   * method heeds a stated deadline (P-139), which can be early: the client repairs only a refusal.
   */
  check(): void;
}

/** Implements `AdmittedCall` for a grpc-js call. */
export class AdmittedUnaryCall<Request, Response> implements AdmittedCall {
  readonly caller: Caller;
  readonly callerKey: string;
  /** The deadline that a write states on this instance's clock (P-139). */
  startByMs = Infinity;
  readonly #call: ServerUnaryCall<Request, Response>;
  readonly #clock: Clock;
  #slot: { readonly admission: AdmissionControl; readonly weight: number } | undefined;

  constructor(call: ServerUnaryCall<Request, Response>, clock: Clock, caller: Caller) {
    this.#call = call;
    this.#clock = clock;
    this.caller = caller;
    this.callerKey = callerKey(caller, call);
  }

  get origin(): AuditOrigin {
    return { method: this.#call.getPath().slice(1), caller: this.caller.name };
  }

  /** Counts the call as in flight, or throws if there is no capacity for it. */
  enter(admission: AdmissionControl): void {
    const weight = admission.acquireCapacity(
      this.#call.getPath(),
      this.#call.request,
      this.callerKey,
    );
    this.#slot = { admission, weight };
  }

  leave(): void {
    this.#slot?.admission.shedder.leave(this.callerKey, this.#slot.weight);
    this.#slot = undefined;
  }

  isAwaited(): boolean {
    return !this.#isPastDeadline() && !this.#call.cancelled;
  }

  check(): void {
    if (this.#clock.monotonicMs() >= this.startByMs) throw new NotStartedError(false);
    if (!this.isAwaited()) {
      throw new NotStartedError(!this.#isPastDeadline());
    }
  }

  leftMs(): number {
    const deadline = this.#call.getDeadline();
    const atMs = typeof deadline === "number" ? deadline : deadline.getTime();
    return atMs - this.#clock.wallMs();
  }

  #isPastDeadline(): boolean {
    return this.leftMs() <= 0;
  }
}
