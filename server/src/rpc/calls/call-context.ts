import type { ServerUnaryCall } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.js";
import type { Caller } from "../../callers/caller.js";
import type { AuditOrigin } from "../../store/commands/audit-origin.js";
import type { AdmissionControl } from "../admission/admission-control.js";
import { callerKey } from "../admission/caller-key.js";
import { NotStartedError } from "../wire/status.js";

/** One unary call, as the work on it sees it. */
export interface CallContext {
  /** The caller. It may call this method, for the tenants that the request names. */
  readonly caller: Caller;
  /** The name that the caller's calls are counted under. */
  readonly callerKey: string;
  /** The method and the caller's name, for the audit trail. */
  readonly origin: AuditOrigin;
  /** True while somebody waits for the answer. */
  isAwaited(): boolean;
  /** Tells how long its caller waits, in ms; Infinity: without an end. */
  leftMs(): number;
  /** Gives its place among the calls in flight to others: what is left to do is to wait. */
  leave(): void;
  /** Throws `NotStartedError` where nobody waits any more. Only before the first effect. */
  check(): void;
}

/** The context of a call of grpc-js. */
export class UnaryContext<Request, Response> implements CallContext {
  readonly caller: Caller;
  readonly callerKey: string;
  readonly #call: ServerUnaryCall<Request, Response>;
  readonly #clock: Clock;
  #inside: { readonly admission: AdmissionControl; readonly weight: number } | undefined;

  constructor(call: ServerUnaryCall<Request, Response>, clock: Clock, caller: Caller) {
    this.#call = call;
    this.#clock = clock;
    this.caller = caller;
    this.callerKey = callerKey(caller, call.getPeer());
  }

  get origin(): AuditOrigin {
    return { method: this.#call.getPath().slice(1), caller: this.caller.name };
  }

  /** Takes a place among the calls in flight, or throws where there is none. */
  enter(admission: AdmissionControl): void {
    const weight = admission.enter(this.#call.getPath(), this.#call.request, this.callerKey);
    this.#inside = { admission, weight };
  }

  leave(): void {
    this.#inside?.admission.leave(this.callerKey, this.#inside.weight);
    this.#inside = undefined;
  }

  isAwaited(): boolean {
    return !this.#isLate() && !this.#call.cancelled;
  }

  check(): void {
    if (!this.isAwaited()) {
      throw new NotStartedError(!this.#isLate());
    }
  }

  leftMs(): number {
    const deadline = this.#call.getDeadline();
    const atMs = typeof deadline === "number" ? deadline : deadline.getTime();
    return atMs - this.#clock.wallMs();
  }

  #isLate(): boolean {
    return this.leftMs() <= 0;
  }
}
