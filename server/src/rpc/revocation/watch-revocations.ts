import type { WatchRevocationsRequest } from "@coatcheck/proto";

import { RpcError } from "../../calls/status.ts";
import { STREAM_RETRY_MS } from "../../overload/limits/peer-stream-limit.ts";
import {
  TooManyWatchersError,
  WatchDrainingError,
} from "../../revocations/stream/watcher-registry.ts";
import type { CloseCause } from "../../revocations/stream/watcher-types.ts";
import type { AdmittedStream } from "../pipeline/server-stream.ts";
import type { RevocationContext } from "./revocation-context.ts";
import { parseSubscription } from "./subscription.ts";

/** Serves a WatchRevocations stream. It always ends with an error, because the log has no end. */
export async function watchRevocations(
  context: RevocationContext,
  request: WatchRevocationsRequest,
  { sink, caller, streamKey }: AdmittedStream,
): Promise<void> {
  const { watchers, hub, clock } = context;
  try {
    watchers.admit();
    const deploymentId = await context.deploymentId();
    const subscription = parseSubscription(request, {
      clock,
      deploymentId,
      heads: hub.heads(),
      caller,
    });
    const cause = await context.streams.hold(
      { key: streamKey, caller: caller.name, capacity: watchers.capacity },
      async () =>
        await watchers.serve(
          { ...subscription, deploymentId, hasSparseProgress: request.sparseProgress },
          sink,
        ),
    );
    throw endOf(cause);
  } catch (error) {
    throw refusalOf(error);
  }
}

function endOf(cause: CloseCause): RpcError {
  switch (cause) {
    case "ended":
      // The client is gone and will not see this status.
      return new RpcError("NOT_STARTED", "The client or the network closed the stream");
    case "drained":
      return new RpcError(
        "DRAINING",
        "The authority instance is shutting down or the stream reached its maximum age; " +
          "reconnect",
      );
    case "too-slow":
      return new RpcError(
        "WATCHER_TOO_SLOW",
        "The client read nothing from the stream within max_staleness; reconnect and resume " +
          "from the last position",
      );
    case "behind":
      return new RpcError(
        "BEHIND",
        "This authority instance did not catch up with the requested log position within " +
          "max_staleness; reconnect to another instance",
      );
  }
}

function refusalOf(error: unknown): unknown {
  if (error instanceof TooManyWatchersError) {
    return new RpcError("TOO_MANY_WATCHERS", error.message, {
      metadata: { limit: "watchers_max" },
      retryAfterMs: STREAM_RETRY_MS,
    });
  }
  if (error instanceof WatchDrainingError) {
    return new RpcError("DRAINING", error.message);
  }
  return error;
}
