import { randomUUID } from "node:crypto";
import { isIP } from "node:net";

import { omitIpServerName } from "@coatcheck/proto";
import {
  credentials,
  type ChannelCredentials,
  type ChannelOptions,
  InterceptingCall,
  type Interceptor,
  type Listener,
  status,
} from "@grpc/grpc-js";

import { inBackground } from "../tracing/background.ts";

/**
 * The certificates with which the client verifies the authority and, for mutual TLS, identifies
 * itself. Name files to have them reloaded when they are renewed: the SDK checks them every second,
 * and keeps the previous content while a file is unusable. Buffers cannot be replaced.
 */
export interface TlsCredentials {
  /** The PEM root certificates to trust instead of the system's. */
  readonly rootCertificates?: Buffer;
  /** This service's PEM private key, for mutual TLS. It requires `certificateChain`. */
  readonly privateKey?: Buffer;
  /** This service's PEM certificate chain, for mutual TLS. It requires `privateKey`. */
  readonly certificateChain?: Buffer;
  /** The path of a file to use instead of `rootCertificates`. */
  readonly rootCertificatesFile?: string;
  /** The path of a file to use instead of `privateKey`. It requires `certificateChainFile`. */
  readonly privateKeyFile?: string;
  /** The path of a file to use instead of `certificateChain`. It requires `privateKeyFile`. */
  readonly certificateChainFile?: string;
}

/**
 * TLS certificates, or `"plaintext"`, which sends tokens unencrypted and is meant for loopback
 * only.
 */
export type ClientCredentials = "plaintext" | TlsCredentials;

/**
 * A key that identifies a service, or a synchronous function that returns the key for each request.
 * An async function is rejected: fetch the key in the background and return the stored value.
 */
export type ServiceKey = string | (() => string);

const KEEPALIVE_TIME_MS = 20_000;
const KEEPALIVE_TIMEOUT_MS = 10_000;
/** With the grpc-js default of 30 s, a name would keep resolving to a dead address for too long. */
const RESOLUTION_INTERVAL_MS = 1_000;
/** How often grpc-js asks to reconnect. The owner decides whether a socket is opened. */
const RECONNECT_BACKOFF_MIN_MS = 100;
const RECONNECT_BACKOFF_MAX_MS = 500;
/** Large enough for a page of 500 sessions with 8 KiB of attributes each. */
export const RECEIVE_BYTES_MAX = 8 * 1024 * 1024;

const ROUND_ROBIN = JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] });
const PICK_FIRST = JSON.stringify({ loadBalancingConfig: [{ pick_first: {} }] });

/**
 * The options of a channel that shares its connections with other clients in this process.
 * Round-robin sends a retry to the next authority instance.
 */
export const SHARED_CHANNEL: ChannelOptions = {
  // Another copy of the SDK must not share them, because its owners cannot take over our dials.
  "coatcheck.pool": randomUUID(),
  // Ignore `http_proxy`. Otherwise calls that carry tokens would go through the outbound proxy,
  // even those to this machine.
  "grpc.enable_http_proxy": 0,
  "grpc.service_config": ROUND_ROBIN,
  "grpc.service_config_disable_resolution": 1,
  // The SDK retries by itself, with the same request id, one deadline and a retry budget.
  "grpc.enable_retries": 0,
  // With a retry buffer, grpc-js does not reveal which peer an unanswered call was sent to.
  "grpc.per_rpc_retry_buffer_size": 0,
  "grpc.keepalive_time_ms": KEEPALIVE_TIME_MS,
  "grpc.keepalive_timeout_ms": KEEPALIVE_TIMEOUT_MS,
  "grpc.dns_min_time_between_resolutions_ms": RESOLUTION_INTERVAL_MS,
  "grpc.initial_reconnect_backoff_ms": RECONNECT_BACKOFF_MIN_MS,
  "grpc.max_reconnect_backoff_ms": RECONNECT_BACKOFF_MAX_MS,
  "grpc.max_receive_message_length": RECEIVE_BYTES_MAX,
};

/**
 * The options of a channel with its own connections, so that a flood of calls on another channel
 * does not delay it.
 */
const DEDICATED_CHANNEL: ChannelOptions = {
  ...SHARED_CHANNEL,
  "grpc.use_local_subchannel_pool": 1,
};

/** True for `host:port`, `dns:host:port` and `dns://server/host:port`. The port is optional. */
export function isDnsName(target: string): boolean {
  const [, host] = /^(?:dns:(?:\/\/[^/]*\/)?)?([^:/[]+)(?::\d+)?$/.exec(target) ?? [];
  return host !== undefined && isIP(host) === 0;
}

/** A local pool would end at a lookup. A unique option keeps connections apart just as well. */
export function dedicatedChannel(target: string): ChannelOptions {
  if (!isDnsName(target)) return DEDICATED_CHANNEL;
  return { ...SHARED_CHANNEL, "coatcheck.pool": randomUUID() };
}

/**
 * HTTP/2's default flow-control window of 64 KiB admits about 200 validation results per round trip,
 * or per turn of a busy event loop.
 */
export const WIDE_WINDOW: ChannelOptions = { "grpc-node.flow_control_window": 1024 * 1024 };

/** For a channel whose Syncs already notice a dead peer. Pings would wake the authority in vain. */
export const NO_KEEPALIVE: ChannelOptions = { "grpc.keepalive_time_ms": -1 };

/** The options of a channel with one connection of its own. */
export const SINGLE_CHANNEL: ChannelOptions = {
  ...DEDICATED_CHANNEL,
  "grpc.service_config": PICK_FIRST,
};

/**
 * Returns the options of a channel that dials one of a target's addresses directly. It presents and
 * verifies the same name as a channel to `target`, which must be normalized as by `getTarget`.
 */
export function directChannel(target: string): ChannelOptions {
  const [authority = ""] = target.replace(/^[^:]+:(?:\/\/[^/]*\/)?/, "").split(",");
  const [, bracketed, plain] = /^(?:\[(.+)\]|([^:]+))(?::\d+)?$/.exec(authority) ?? [];
  return {
    ...SINGLE_CHANNEL,
    "grpc.default_authority": authority,
    "grpc.ssl_target_name_override": (bracketed ?? plain ?? authority).replace(/\.$/, ""),
  };
}

/** Builds the credentials of a channel from the Buffers in `input`. */
export function toChannelCredentials(input: ClientCredentials): ChannelCredentials {
  if (input === "plaintext") return credentials.createInsecure();
  const { rootCertificates, privateKey, certificateChain } = input;
  return omitIpServerName(credentials.createSsl(rootCertificates, privateKey, certificateChain));
}

/**
 * Returns a service key without the white space and byte-order mark that a file may add, or
 * undefined if the rest is not 43 to 128 printable ASCII characters.
 */
export function toServiceKey(input: unknown): string | undefined {
  const key = typeof input === "string" ? input.trim() : "";
  return /^[\x21-\x7e]{43,128}$/.test(key) ? key : undefined;
}

/** Returns the key that a function supplies, or undefined if it throws or supplies no usable key. */
export function currentKey(read: () => unknown): string | undefined {
  try {
    const key = read();
    // A promise is not a valid key. Handle its rejection, which would otherwise crash the process.
    if (typeof key === "object") Promise.resolve(key).catch(() => undefined);
    return toServiceKey(key);
  } catch {
    return undefined;
  }
}

/**
 * A call without a usable key is still sent, because a client certificate may identify the caller.
 * If the authority refuses the call, this listener names the cause.
 */
const EXPLAIN_MISSING_KEY: Listener = {
  onReceiveStatus: (received, next) => {
    const details =
      "no service key was sent, because the serviceKey function threw or did not return a string " +
      "of 43 to 128 printable ASCII characters";
    next(received.code === status.UNAUTHENTICATED ? { ...received, details } : received);
  },
};

/**
 * Adds the service key to every call of a channel. It is sent as metadata because grpc-js refuses
 * call credentials on a plaintext connection, such as one to a local proxy that handles TLS.
 */
export function sendServiceKey(key: ServiceKey): Interceptor {
  return (callOptions, nextCall) =>
    new InterceptingCall(nextCall(callOptions), {
      start: (metadata, listener, next) => {
        const current = typeof key === "string" ? key : currentKey(key);
        if (current !== undefined) metadata.set("authorization", `Bearer ${current}`);
        next(metadata, current === undefined ? EXPLAIN_MISSING_KEY : listener);
      },
    });
}

/**
 * Starts every call of a channel in the background, because the connections and timers that a call
 * causes outlive it. Instrumentation of gRPC runs before interceptors, and so still sees the caller.
 */
export const START_IN_BACKGROUND: Interceptor = (callOptions, nextCall) =>
  new InterceptingCall(
    inBackground(() => nextCall(callOptions)),
    {
      start: (metadata, listener, next) => {
        inBackground(() => {
          next(metadata, listener);
        });
      },
    },
  );
