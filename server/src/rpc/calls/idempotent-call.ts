import { hashParts, keyDigest } from "../../session/partition.js";
import {
  REQUEST_ID_REUSED,
  type RequestIdReused,
  type RequestRecord,
} from "../../store/commands/request.js";
import { RpcError } from "../wire/status.js";

/** The values that identify a repeatable call. */
export interface IdempotentCall {
  readonly method: string;
  /** The tenant or session id; the presented token's digest and the trigger if there are any. */
  readonly scope: readonly string[];
  readonly requestId: string;
  /** The values that decide the effect, each in one fixed form. */
  readonly effect: readonly (string | Buffer)[];
  /**
   * True where the effect has attributes that are stored encrypted. The request id, which is not
   * stored, then salts its digest, or a reader of Redis could check guesses at them (S-58). Not
   * always, because a replica from before has to come to the same digest.
   */
  readonly isSalted?: boolean;
}

/** Makes the store's idempotency record of a call; undefined if the caller asked for none. */
export function requestRecord(call: IdempotentCall): RequestRecord | undefined {
  if (call.requestId === "") {
    return undefined;
  }
  const salt = call.isSalted === true ? [call.requestId] : [];
  return {
    key: keyDigest(call.method, ...call.scope, call.requestId),
    argumentsDigest: hashParts(...salt, ...call.effect).toString("hex"),
  };
}

/** Hands on the result of a mutation; throws where its request id was used for something else. */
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

/** Makes the refusal of a repeat whose token cannot be handed out again. */
export function requestSuperseded(sessionId: string): RpcError {
  return new RpcError(
    "REQUEST_SUPERSEDED",
    "An earlier attempt of this request succeeded, but its token cannot be returned again " +
      "because the session has changed or retry_secret is missing or different; do not retry",
    { metadata: { session_id: sessionId } },
  );
}
