import { status as GrpcCode } from "@grpc/grpc-js";

import type { Clock } from "../../base/clock.ts";
import type { RpcError } from "../../calls/status.ts";

/** Records metrics for finished calls. It is on the hot path, so it must be fast and not throw. */
export interface CallMeter {
  /** Records a call that ended with a response or an error. */
  finished(call: {
    readonly method: string;
    readonly durationMs: number;
    readonly code: GrpcCode;
    readonly reason: string | undefined;
  }): void;
}

/** The members of a grpc-js call that metrics need. */
interface StartedCall {
  getPath(): string;
  readonly cancelled: boolean;
}

/**
 * Starts timing a call and returns a function to call once when it ends. A cancelled call is
 * recorded as CANCELLED whatever the handler returned, because that is what the client saw.
 */
export function measureCall(
  { meter, clock }: { readonly meter: CallMeter; readonly clock: Clock },
  call: StartedCall,
): (error?: RpcError) => void {
  const startedAtMs = clock.monotonicMs();
  return (error) => {
    const code = error?.code ?? GrpcCode.OK;
    meter.finished({
      method: call.getPath().slice(1),
      durationMs: clock.monotonicMs() - startedAtMs,
      code: call.cancelled ? GrpcCode.CANCELLED : code,
      reason: error?.reason,
    });
  };
}
