import { type RevocationServiceClient, type WatchRevocationsResponse } from "@coatcheck/proto";
import type { ServiceError } from "@grpc/grpc-js";

import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { SyncReply } from "../base/event.js";
import { detached } from "../tracing/spans.js";
import {
  fromSyncResponse,
  fromWatchResponse,
  toSyncRequest,
  toWatchRequest,
} from "./revocation-messages.js";
import type { CallOptions, SyncCall, WatchCall, WatchListener, WatchStream } from "./transport.js";
import { callOnce, type CallParts, toCallError } from "./unary-call.js";

/** The message for a call that was ended because its connection stopped responding. */
export const DEAD_PATH = "the connection to the authority stopped responding and was replaced";

/** Sends one Sync without retries. */
export async function sendSync(
  parts: CallParts<RevocationServiceClient>,
  call: SyncCall,
  options: CallOptions,
): Promise<SyncReply> {
  return await callOnce(parts, options, {
    method: "SyncRevocations",
    send:
      (client) =>
      (...rest) =>
        client.syncRevocations(toSyncRequest(call), ...rest),
    read: fromSyncResponse,
  });
}

/**
 * Opens a watch stream. Calling `end` on the result terminates it as if the connection had been
 * lost.
 */
export function openWatch(
  client: RevocationServiceClient,
  call: WatchCall,
  listener: WatchListener,
): WatchStream & { readonly end: () => void } {
  const stream = detached(() => client.watchRevocations(toWatchRequest(call)));
  let isOver = false;

  function end(error: SessionAuthorityError): void {
    if (isOver) return;
    isOver = true;
    stream.cancel();
    listener.onEnd(error);
  }
  stream.on("data", (response: WatchRevocationsResponse) => {
    if (isOver) return;
    try {
      const message = fromWatchResponse(response);
      if (message !== undefined) listener.onMessage(message);
    } catch (thrown) {
      end(toSessionAuthorityError(thrown));
    }
  });
  // grpc-js emits an error even after a cancel, and an unhandled error would crash the process.
  stream.on("error", (error: ServiceError) => {
    end(toCallError("WatchRevocations", error, { client, call: stream }));
  });
  stream.on("end", () => {
    end(connectionLost("WatchRevocations", "the authority closed the stream"));
  });
  return {
    cancel: () => {
      isOver = true;
      stream.cancel();
    },
    end: () => {
      end(connectionLost("WatchRevocations", DEAD_PATH));
    },
  };
}

/** Builds the error of a call whose connection is gone. */
export function connectionLost(method: string, why: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "unreachable",
    applied: "no",
    message: `${method} ended: ${why}`,
    retryable: true,
    connectionFailure: "connection-lost",
  });
}
