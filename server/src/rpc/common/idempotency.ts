import { RpcError } from "../../calls/status.ts";
import { digestOf, keyDigest } from "../../session/partition.ts";
import {
  type IdempotentRequest,
  REQUEST_ID_REUSED,
  type RequestIdReused,
} from "../../store/commands/common.ts";

/** The values that identify an idempotent call. */
export interface IdempotentCall {
  readonly method: string;
  /** The tenant or session id, followed by the token digest and rotation trigger if any. */
  readonly scope: readonly string[];
  readonly requestId: string;
  /** The arguments that determine the call's effect, each in a canonical form. */
  readonly effect: readonly (string | Buffer)[];
  /**
   * True if `effect` contains attributes that are stored encrypted. The digest is then salted with
   * the request id, which is not stored, so that someone who can read Redis cannot test guesses of
   * the attributes (S-58). Other calls are not salted, because an older authority instance must
   * compute the same digest.
   */
  readonly isSalted?: boolean;
}

/** Builds a call's idempotency record. Returns undefined if the call has no request id. */
export function requestRecord(call: IdempotentCall): IdempotentRequest | undefined {
  if (call.requestId === "") {
    return undefined;
  }
  const parts = call.isSalted === true ? [call.requestId, ...call.effect] : call.effect;
  return {
    key: keyDigest(call.method, ...call.scope, call.requestId),
    argumentsDigest: digestOf(parts, "hex"),
  };
}

/** Returns a mutation's result, or throws if its request id was used with different arguments. */
export function refuseReusedId<Result extends { readonly kind: string }>(
  result: Result | RequestIdReused,
): Result {
  if (isRequestIdReused(result)) {
    throw new RpcError(
      "REQUEST_ID_REUSED",
      "This request_id was used with different arguments in the last 10 minutes; use a new " +
        "request_id for a new request",
      { metadata: { field: "request_id" } },
    );
  }
  return result;
}

function isRequestIdReused(result: { readonly kind: string }): result is RequestIdReused {
  return result.kind === REQUEST_ID_REUSED.kind;
}

/** Creates the error for a retry whose original token cannot be returned again. */
export function requestSuperseded(sessionId: string): RpcError {
  return new RpcError(
    "REQUEST_SUPERSEDED",
    "An earlier attempt of this request succeeded, but its token cannot be returned again " +
      "because the session has changed or retry_secret is missing or different; do not retry",
    { metadata: { session_id: sessionId } },
  );
}
