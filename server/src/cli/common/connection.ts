import { AdminServiceClient, SessionServiceClient } from "@coatcheck/proto";
import { explainExpiredCertificate } from "@coatcheck/proto/internal/client-certificates";
import {
  makeGenericClientConstructor,
  type Metadata,
  type ServiceDefinition,
  type ServiceError,
  status,
} from "@grpc/grpc-js";

import { sleep, systemClock } from "../../base/clock.ts";
import {
  type RequestOf,
  type ResponseOf,
  startUnary,
  type UnaryName,
} from "../../transport/unary-methods.ts";
import { retryAfterMs, toCommandError } from "./call-error.ts";
import {
  type ConnectionOptions,
  readServiceKey,
  usesTls,
  watchServiceKey,
  watchTlsFiles,
} from "./credentials.ts";
import { COMMAND_DEADLINE_MS } from "./deadlines.ts";
import type { Printer } from "./print.ts";

/** The gRPC clients that one command uses to call the authority. */
export interface Connection {
  readonly sessions: SessionServiceClient;
  readonly admin: AdminServiceClient;
  /** The authority's address, for error messages. */
  readonly target: string;
  readonly isPlaintext: boolean;
  /** Carries the current service key, if there is one. */
  readonly metadata: Metadata;
  close(): void;
}

/**
 * Reconnects within a second instead of grpc-js's two minutes, because an operator is waiting. HTTP
 * proxy variables are ignored, so that the service key never goes to an outbound proxy.
 */
const CHANNEL_OPTIONS = {
  "grpc.enable_http_proxy": 0,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
};

/**
 * Creates the gRPC clients, which connect on their first call. They follow renewals of the TLS
 * files and of the service key's file until they are closed.
 */
export function connect(options: ConnectionOptions, serviceKey = readServiceKey()): Connection {
  const tls = watchTlsFiles(options);
  const key = watchServiceKey(options, serviceKey);
  const channel = {
    ...CHANNEL_OPTIONS,
    interceptors: [explainExpiredCertificate(tls.certificate, systemClock)],
  };
  const { target } = options;
  const sessions = new (rebuildWithServerGrpc(SessionServiceClient))(
    target,
    tls.credentials,
    channel,
  );
  const admin = new (rebuildWithServerGrpc(AdminServiceClient))(target, tls.credentials, {
    ...channel,
    channelOverride: sessions.getChannel(),
  });
  return {
    sessions,
    admin,
    target,
    isPlaintext: !usesTls(options),
    metadata: key.current,
    close: () => {
      sessions.close();
      for (const watch of [tls, key]) watch.stop();
    },
  };
}

/**
 * Rebuilds a generated client class with the server's copy of grpc-js. In a project that has
 * another grpc-js version, the generated class uses that copy, which rejects our credentials and
 * metadata.
 */
function rebuildWithServerGrpc<Class extends { service: ServiceDefinition; serviceName: string }>(
  generated: Class,
): Class {
  return makeGenericClientConstructor(generated.service, generated.serviceName) as unknown as Class;
}

/**
 * Calls a unary method. If it fails, it throws a `CommandError` whose `cause` is the gRPC error. A
 * RESOURCE_EXHAUSTED error that carries a retry delay is retried after that delay, within the
 * original deadline.
 */
export async function call<Name extends UnaryName>(
  connection: Connection,
  name: Name,
  request: RequestOf<Name>,
): Promise<ResponseOf<Name>> {
  const { metadata, target, isPlaintext } = connection;
  const deadline = systemClock.wallMs() + COMMAND_DEADLINE_MS;
  for (;;) {
    const { error, response } = await new Promise<CallResult<Name>>((resolve) => {
      startUnary(connection, name, request, metadata, { deadline }, (failure, reply) => {
        resolve({ error: failure, response: reply });
      });
    });
    if (error === null) return response;
    const pauseMs = error.code === status.RESOURCE_EXHAUSTED ? retryAfterMs(error) : undefined;
    if (pauseMs === undefined || systemClock.wallMs() + pauseMs >= deadline) {
      throw Object.assign(toCommandError(error, target, isPlaintext), { cause: error });
    }
    await sleep(pauseMs);
  }
}

interface CallResult<Name extends UnaryName> {
  readonly error: ServiceError | null;
  readonly response: ResponseOf<Name>;
}

export interface CommandContext {
  /** Is `call` on the command's connection. */
  readonly call: <Name extends UnaryName>(
    name: Name,
    request: RequestOf<Name>,
  ) => Promise<ResponseOf<Name>>;
  readonly print: Printer;
}

/** Runs a CLI command with a connection to the authority, and then closes the connection. */
export type Runner = (work: (operator: CommandContext) => Promise<void>) => Promise<void>;
