import { constants, type ServerHttp2Stream } from "node:http2";

import type { MetadataLimit } from "../admission/metadata-limit.js";
import { methodAt } from "../admission/methods.js";
import { type RpcError, toRpcError, toServiceError } from "../wire/status.js";
import type { CallMeter } from "./call-meter.js";

/*
 * Refuses calls with too much metadata, whatever their method: of the contract, of health, of
 * reflection, or of no service at all. grpc-js calls a handler once a whole message is there,
 * and a caller that never ends one would keep 256 times its metadata in memory.
 */

/** The head of a request, as far as it is looked at. */
interface RequestHead {
  readonly path: string;
  /** Names and values in turn. */
  readonly rawHeaders: readonly string[];
}

/** Makes the function that answers a call for its metadata alone, or returns false. */
export function refuseLargeMetadata(
  limit: MetadataLimit,
  meter: CallMeter,
): (stream: ServerHttp2Stream, head: RequestHead) => boolean {
  return (stream, { path, rawHeaders }) => {
    try {
      limit.check(rawHeaders);
      return false;
    } catch (error) {
      const rpcError = toRpcError(error);
      // A method that there is not is a name that the caller made up.
      if (methodAt(path) !== undefined) {
        const { code, reason } = rpcError;
        meter.finished({ method: path.slice(1), durationMs: 0, code, reason });
      }
      answer(stream, rpcError);
      return true;
    }
  };
}

/** Answers with a status and nothing else, and takes no more of the request. */
function answer(stream: ServerHttp2Stream, rpcError: RpcError): void {
  const { code, details, metadata } = toServiceError(rpcError);
  stream.on("error", () => undefined);
  stream.respond(
    {
      [constants.HTTP2_HEADER_STATUS]: constants.HTTP_STATUS_OK,
      [constants.HTTP2_HEADER_CONTENT_TYPE]: "application/grpc+proto",
      "grpc-status": code,
      "grpc-message": encodeURI(details),
      ...metadata.toHttp2Headers(),
    },
    { endStream: true },
  );
  stream.resume();
  // Node 22 sends nothing of an answer whose stream is closed in the same turn.
  setImmediate(() => {
    stream.close(constants.NGHTTP2_NO_ERROR);
  });
}
