import { type RevocationServiceClient, type WatchRevocationsResponse } from "@coatcheck/proto";
import type { ServiceError } from "@grpc/grpc-js";

import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.js";
import type { SyncReply } from "../base/event.js";
import { awaitMove, type Ejection, isStoreFailure } from "./retry.js";
import {
  fromSyncResponse,
  fromWatchResponse,
  toSyncRequest,
  toWatchRequest,
} from "./revocation-messages.js";
import type { SyncCall, WatchCall, WatchListener, WatchStream } from "./transport.js";
import { type CallContext, callOnce, toCallError } from "./unary-call.js";

/** The message for a call that was ended because its connection stopped responding. */
const DEAD_PATH = "the connection to the authority stopped responding and was replaced";

interface SyncOptions {
  readonly deadlineMs: number;
  /** Returns the signal of one attempt, which is aborted if its connection is given up as dead. */
  readonly nextSignal: () => AbortSignal;
}

/**
 * Sends one Sync. If its channel is replaced meanwhile, the Sync is repeated once on the new one,
 * within the same deadline. The lease still counts from the first attempt, which is safe.
 */
export async function sendSync(
  parts: CallContext<RevocationServiceClient>,
  call: SyncCall,
  { deadlineMs, nextSignal }: SyncOptions,
): Promise<SyncReply> {
  const { clock } = parts.retries;
  const endsAtMs = clock.monotonicMs() + deadlineMs;
  for (let leftMs = deadlineMs, isRepeat = false; ; isRepeat = true) {
    const signal = nextSignal();
    try {
      return await callOnce(
        parts,
        { deadlineMs: leftMs, signal },
        {
          method: "SyncRevocations",
          send:
            (client) =>
            (...rest) =>
              client.syncRevocations(toSyncRequest(call), ...rest),
          read: fromSyncResponse,
        },
      );
    } catch (thrown) {
      const isLost = signal.aborted;
      const error = isLost
        ? connectionLost("SyncRevocations", DEAD_PATH)
        : toSessionAuthorityError(thrown);
      const isReplaced = isLost || (await awaitMove(parts.retries, error, endsAtMs));
      leftMs = endsAtMs - clock.monotonicMs();
      if (!isReplaced || isRepeat || leftMs < 1) throw error;
    }
  }
}

/** A watch stream that its transport can take off a replaced channel. */
export interface OpenWatch extends WatchStream {
  /** Makes the listener open a new stream before it closes this one, as `Goaway` does. */
  readonly retire: () => void;
}

interface WatchParts {
  readonly client: RevocationServiceClient;
  readonly ejector: Ejection;
  /** The transport's open streams. The new stream is a member until it ends. */
  readonly streams: Set<OpenWatch>;
}

/** Opens a watch stream, and reports to the ejector if its instance seems to have lost the store. */
export function openWatch(
  { client, ejector, streams }: WatchParts,
  call: WatchCall,
  listener: WatchListener,
): OpenWatch {
  const stream = client.watchRevocations(toWatchRequest(call));
  let isOver = false;
  let isCancelled = false;

  function end(error: SessionAuthorityError): void {
    if (isOver) return;
    isOver = true;
    streams.delete(watch);
    stream.cancel();
    function report(): void {
      if (!isCancelled) listener.onEnd(error);
    }
    const search = isStoreFailure(error) ? ejector.suspect() : undefined;
    // Report the end after the search, so that the next stream goes to the instance that it found.
    if (search === undefined) report();
    else search.then(report, report);
  }
  stream.on("data", (response: WatchRevocationsResponse) => {
    if (isOver) return;
    try {
      const message = fromWatchResponse(response);
      if (message?.kind === "progress" && message.ranges.length === 0) {
        ejector.suspect()?.catch(() => undefined);
      }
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
  const watch: OpenWatch = {
    cancel: () => {
      isCancelled = true;
      isOver = true;
      streams.delete(watch);
      stream.cancel();
    },
    retire: () => {
      if (!isOver) listener.onMessage({ kind: "goaway", reconnectWithinMs: 0 });
    },
  };
  streams.add(watch);
  return watch;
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
