import { constants, type OutgoingHttpHeaders, type ServerHttp2Stream } from "node:http2";

import { methodByPath } from "../../calls/method-table.ts";
import { type RpcError, toRpcError, toServiceError } from "../../calls/status.ts";
import type { MetadataLimit } from "../../overload/limits/metadata-limit.ts";
import type { LoadShedder } from "../../overload/shedding/load-shedder.ts";
import type { CallMeter } from "./call-meter.ts";

/*
 * Rejects calls before grpc-js has seen them.
 *
 * Too much metadata is rejected here for every method, including health, reflection and unknown
 * ones. This cannot wait for the handler, which grpc-js calls only after a complete message has
 * arrived. A client that never finishes its messages could otherwise keep the metadata of 256 calls
 * in memory per connection.
 */

/** The request headers that the check needs. */
interface RequestHead {
  readonly path: string;
  /** Alternating header names and values. */
  readonly rawHeaders: readonly string[];
}

/** Returns a function that rejects a call with oversized metadata and reports whether it did. */
export function refuseLargeMetadata(
  limit: MetadataLimit,
  meter: CallMeter,
): (stream: ServerHttp2Stream, head: RequestHead) => boolean {
  return (stream, { path, rawHeaders }) => {
    try {
      limit.check(rawHeaders);
      return false;
    } catch (error) {
      refuse(stream, { path, rpcError: toRpcError(error) }, meter);
      return true;
    }
  };
}

/** Returns a function that rejects a call for which the call queue has no capacity. */
export function shedQueued(
  shedder: Pick<LoadShedder, "shed">,
  meter: CallMeter,
): (stream: ServerHttp2Stream, path: string) => void {
  return (stream, path) => {
    refuse(stream, { path, rpcError: shedder.shed(path) }, meter);
  };
}

/** Counts the call, sends a trailers-only response and discards the rest of the request. */
function refuse(
  stream: ServerHttp2Stream,
  { path, rpcError }: { readonly path: string; readonly rpcError: RpcError },
  meter: CallMeter,
): void {
  const { code, reason } = rpcError;
  // Record metrics only for known methods, because the caller controls the path.
  if (methodByPath(path) !== undefined) {
    meter.finished({ method: path.slice(1), durationMs: 0, code, reason });
  }
  stream.on("error", ignore);
  stream.respond(headersOf(rpcError), { endStream: true });
  stream.resume();
  if (answered.push(stream) === 1) setImmediate(closeAnswered);
}

/** The streams that were rejected in this turn of the event loop. */
const answered: ServerHttp2Stream[] = [];

/** Node drops the response if the stream is closed in the same turn of the event loop. */
function closeAnswered(): void {
  for (const stream of answered.splice(0)) stream.close(constants.NGHTTP2_NO_ERROR);
}

/** The responses of errors that the load shedder reuses. */
const responses = new WeakMap<RpcError, OutgoingHttpHeaders>();

function headersOf(rpcError: RpcError): OutgoingHttpHeaders {
  let headers = responses.get(rpcError);
  if (headers === undefined) {
    const { code, details, metadata } = toServiceError(rpcError);
    headers = {
      [constants.HTTP2_HEADER_STATUS]: constants.HTTP_STATUS_OK,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: "application/grpc+proto",
      "grpc-status": code,
      "grpc-message": encodeURI(details),
      ...metadata.toHttp2Headers(),
    };
    responses.set(rpcError, headers);
  }
  return headers;
}

function ignore(): void {
  // The stream closes after an error, which is all that matters here.
}
