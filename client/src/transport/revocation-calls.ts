import { type RevocationServiceClient, type WatchRevocationsResponse } from "@coatcheck/proto";
import type { ServiceError } from "@grpc/grpc-js";

import { sleep } from "../base/clock.ts";
import { SessionAuthorityError, toSessionAuthorityError } from "../base/errors.ts";
import type { SyncReply } from "../base/event.ts";
import type { PauseDetector } from "./pause-detector.ts";
import { awaitHealthyInstance, isStoreFailure, type RetryContext } from "./retry.ts";
import {
  fromSyncResponse,
  fromWatchResponse,
  toSyncRequest,
  toWatchRequest,
} from "./revocation-messages.ts";
import type { SyncStreams } from "./sync-stream.ts";
import type { SyncCall, WatchCall, WatchListener, WatchStream } from "./transport.ts";
import { type CallContext, callOnce, toCallError } from "./unary-call.ts";

/** The message for a call that was ended because its connection stopped responding. */
const DEAD_CONNECTION_MESSAGE =
  "the connection to the authority stopped responding and was replaced";

interface SyncOptions {
  readonly deadlineMs: number;
  /** Undefined if every Sync is a unary call. */
  readonly streams: SyncStreams | undefined;
  /** Returns the signal of one attempt, which is aborted if its connection is given up as dead. */
  readonly nextSignal: () => AbortSignal;
}

/**
 * Sends one Sync. If its stream ends or its channel is replaced meanwhile, the Sync is repeated as
 * a unary call, within the same deadline. The lease still counts from the first attempt, which is
 * safe.
 */
export async function sendSync(
  context: CallContext<RevocationServiceClient>,
  call: SyncCall,
  { deadlineMs, streams, nextSignal }: SyncOptions,
): Promise<SyncReply> {
  const { clock } = context.retries;
  const endsAtMs = clock.monotonicMs() + deadlineMs;
  for (let remainingMs = deadlineMs, isRetry = false; ; isRetry = true) {
    let signal: AbortSignal | undefined;
    try {
      const reply = await streams?.ready?.send(call, remainingMs);
      if (reply !== undefined) return reply;
      signal = nextSignal();
      return await callOnce(
        context,
        { deadlineMs: Math.max(1, endsAtMs - clock.monotonicMs()), signal },
        {
          method: "SyncRevocations",
          send: (client, ...rest) => client.syncRevocations(toSyncRequest(call), ...rest),
          read: fromSyncResponse,
        },
      );
    } catch (thrown) {
      const isLost = signal?.aborted === true;
      const error = isLost
        ? connectionLost("SyncRevocations", DEAD_CONNECTION_MESSAGE)
        : toSessionAuthorityError(thrown);
      const isReplaced = isLost || (await awaitHealthyInstance(context.retries, error, endsAtMs));
      remainingMs = endsAtMs - clock.monotonicMs();
      if (!isReplaced || isRetry || remainingMs < 1) throw error;
    }
  }
}

/** A watch stream that its transport can take off a replaced channel. */
export interface OpenWatch {
  readonly cancel: WatchStream["cancel"];
  /** Makes the listener open a new stream before it closes this one, as `Goaway` does. */
  readonly retire: () => void;
}

interface WatchContext extends RetryContext {
  readonly client: RevocationServiceClient;
  readonly pauses: PauseDetector;
  /** The transport's open streams. The new stream is a member until it ends. */
  readonly streams: Set<OpenWatch>;
}

/** Opens a watch stream, and reports to the owner if its instance seems to have lost the store. */
export function openWatch(
  { client, clock, ejector, pauses, streams }: WatchContext,
  call: WatchCall,
  listener: WatchListener,
): OpenWatch {
  const stream = client.watchRevocations(toWatchRequest(call));
  let hasEnded = false;
  let isCancelled = false;
  let isRetired = false;

  function end(error: SessionAuthorityError): void {
    if (hasEnded) return;
    pauses.check();
    hasEnded = true;
    streams.delete(watch);
    stream.cancel();
    function report(): void {
      if (!isCancelled) listener.onEnd(error);
    }
    // Report the end after the search, so that the next stream goes to the instance that it found.
    const search = isStoreFailure(error) ? ejector.suspect() : undefined;
    // The end of a retired stream is no failure, once the listener has opened the next one.
    const wait = search ?? (isRetired ? sleep(clock, 0) : undefined);
    if (wait === undefined) report();
    else wait.then(report, report);
  }
  stream.on("data", (response: WatchRevocationsResponse) => {
    if (hasEnded) return;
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
      hasEnded = true;
      streams.delete(watch);
      stream.cancel();
    },
    retire: () => {
      isRetired = true;
      if (!hasEnded) listener.onMessage({ kind: "goaway", reconnectWithinMs: 0 });
    },
  };
  streams.add(watch);
  return watch;
}

export function connectionLost(method: string, cause: string): SessionAuthorityError {
  return new SessionAuthorityError({
    reason: "unreachable",
    applied: "no",
    message: `${method} ended: ${cause}`,
    retryable: true,
    connectionFailure: "connection-lost",
  });
}
