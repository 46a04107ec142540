import type { SessionServiceClient, ValidateSessionResponse } from "@coatcheck/proto";

import type { ValidationReply } from "../base/session.js";
import { fromValidateResponse, toValidateRequest } from "./session-messages.js";
import type { CallOptions, Transport, ValidateCall } from "./transport.js";
import { callOnce, callWithRetries, type CallParts } from "./unary-call.js";
import { ValidationQueue } from "./validation-queue.js";

/** Builds the transport's validation methods. */
export function validateCalls(
  parts: CallParts<SessionServiceClient>,
): Pick<Transport, "validate" | "streamValidation"> {
  function unary(make: typeof callOnce) {
    return async (call: ValidateCall, options: CallOptions): Promise<ValidationReply> =>
      await make(parts, options, {
        method: "ValidateSession",
        send:
          (client) =>
          (...rest) =>
            client.validateSession(toValidateRequest(call), ...rest),
        read: (response: ValidateSessionResponse) => fromValidateResponse(response, call),
      });
  }
  const queue = new ValidationQueue(parts, unary(callOnce));
  return { validate: unary(callWithRetries), streamValidation: (outgoing) => queue.send(outgoing) };
}
