import type {
  BatchValidateSessionsResponse,
  SessionServiceClient,
  ValidateSessionResponse,
} from "@coatcheck/proto";

import { fromBatchResponse, fromValidateResponse, toValidateRequest } from "./session-messages.js";
import type { Transport } from "./transport.js";
import { callOnce, callWithRetries, type CallParts } from "./unary-call.js";

/** Builds the transport's validation methods. */
export function validateCalls(
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "validate" | "validateBatch"> {
  return {
    validate: async (call, options) =>
      await callWithRetries(parts, options, {
        method: "ValidateSession",
        send:
          (client) =>
          (...rest) =>
            client.validateSession(toValidateRequest(call), ...rest),
        read: (response: ValidateSessionResponse) => fromValidateResponse(response, call),
      }),
    validateBatch: async (calls, options) => {
      const replies = await callOnce(parts, options, {
        method: "BatchValidateSessions",
        send:
          (client) =>
          (...rest) =>
            client.batchValidateSessions({ items: calls.map(toValidateRequest) }, ...rest),
        read: (response: BatchValidateSessionsResponse) => fromBatchResponse(response, calls),
      });
      // Credit the retry budget for each successful item, as if it had been a separate call (P-86).
      for (const reply of replies) if (!(reply instanceof Error)) parts.retries.budget.credit();
      return replies;
    },
  };
}
