import type { ServerOptions } from "@grpc/grpc-js";

import type { Limits } from "../configuration/limits.ts";
import {
  CONNECTION_AGE_GRACE_MS,
  CONNECTION_AGE_MS,
  CONNECTION_IDLE_MS,
  KEEPALIVE_MS,
  KEEPALIVE_TIMEOUT_MS,
  SEND_BYTES_MAX,
} from "./fixed-limits.ts";

/** The maximum age of a client connection. */
export interface ConnectionLimits {
  /**
   * The age in ms, ± 10 %, at which a connection stops accepting new calls. Its watch streams are
   * then asked to reconnect.
   *
   * @default 1800000
   */
  readonly ageMs?: number;
  /** The time after `ageMs` at which the connection is forcibly closed, in ms. @default 30000 */
  readonly ageGraceMs?: number;
}

/**
 * Returns the server options for grpc-js.
 *
 * grpc-js always accepts gzip, but applies the receive limit to the decompressed size. Channelz
 * stays enabled, because without it `forceShutdown` in grpc-js 1.14 leaves connections open. The
 * channelz service is not exposed (S-30).
 */
export function grpcOptions(
  { ageMs = CONNECTION_AGE_MS, ageGraceMs = CONNECTION_AGE_GRACE_MS }: ConnectionLimits,
  { receiveBytesMax, streamsPerConnectionMax }: Limits,
): ServerOptions {
  return {
    "grpc.max_receive_message_length": receiveBytesMax,
    "grpc.max_send_message_length": SEND_BYTES_MAX,
    "grpc.max_concurrent_streams": streamsPerConnectionMax,
    "grpc.max_connection_age_ms": ageMs,
    "grpc.max_connection_age_grace_ms": ageGraceMs,
    "grpc.max_connection_idle_ms": CONNECTION_IDLE_MS,
    "grpc.keepalive_time_ms": KEEPALIVE_MS,
    "grpc.keepalive_timeout_ms": KEEPALIVE_TIMEOUT_MS,
  };
}
