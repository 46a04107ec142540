import { randomUUID } from "node:crypto";

import { traceOf } from "../../base/error-trace.js";
import type { Log } from "../../base/log.js";
import { RpcError, toRpcError } from "../wire/status.js";

/**
 * Turns an error into what the caller is told, and logs the rest. An error that nobody
 * expected is told as INTERNAL with an id under which the log has its cause.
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
