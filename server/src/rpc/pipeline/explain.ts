import { randomUUID } from "node:crypto";

import { traceOf } from "../../base/error-trace.js";
import type { Log } from "../../base/log.js";
import { RpcError, toRpcError } from "../wire/status.js";

/**
 * Converts an error to the status that the caller receives, and logs it. An unexpected error
 * becomes INTERNAL with a `log_id`, which identifies the log line that has the cause.
 */
export function explain(error: unknown, method: string, log: Log): RpcError {
  const rpcError = toRpcError(error);
  if (rpcError.reason !== "INTERNAL") {
    log.debug({ method, reason: rpcError.reason }, "call failed");
    return rpcError;
  }
  const requestId = randomUUID();
  log.error(
    { method, requestId, at: traceOf(error) },
    "call failed with an unexpected error; the caller received INTERNAL",
  );
  return new RpcError("INTERNAL", rpcError.message, { metadata: { log_id: requestId } });
}
