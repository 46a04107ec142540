import { statSync } from "node:fs";

import {
  AdminServiceClient,
  type ConnectionFailure,
  connectionFailureOf,
  describeConnectionFailure,
  ErrorInfo,
  explainExpiredCertificate,
  omitIpServerName,
  renewableCredentials,
  RetryInfo,
  SessionServiceClient,
  Status,
} from "@coatcheck/proto";
import {
  type CallOptions,
  type ChannelCredentials,
  type ClientUnaryCall,
  credentials,
  makeGenericClientConstructor,
  Metadata,
  type ServiceDefinition,
  type ServiceError,
  status,
} from "@grpc/grpc-js";

import { systemClock } from "../../base/clock.js";
import type { FileWatch } from "../../base/file-watch.js";
import { isLoopback } from "../../base/listen-address.js";
import { onRenewal } from "../../base/renewal.js";
import { sleep } from "../../base/sleep.js";
import { ceilMillis } from "../../codec/convert.js";
import { readServiceKeySource } from "../../configuration/environment/read-environment.js";
import {
  CertificateError,
  readCertificates,
  readIdentity,
  refuseExpired,
} from "../../transport/certificate-files.js";
import { COMMAND_DEADLINE_MS } from "./deadlines.js";
import { CommandError, EXIT, exitCodeOf } from "./exit.js";
import { readInput } from "./input.js";

/** The authority's address and the paths of the TLS files. No secret is a command argument. */
export interface ConnectionOptions {
  readonly target: string;
  readonly tls?: boolean;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly plaintext?: boolean;
  /** True if the service key is not from the environment, whose key file is then never read. */
  readonly hasOwnKey?: boolean;
}

/** The PEM data for TLS. */
interface Pems {
  readonly rootCertificates?: Buffer;
  readonly privateKey?: Buffer;
  readonly certificateChain?: Buffer;
}

/** The PEM data for TLS, or `plaintext`, in the format of the SDK's `credentials` option. */
type Security = "plaintext" | Pems;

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

/** A unary method of a generated client, in the overload with metadata and call options. */
type UnaryMethod<Request, Response> = (
  ...call: [
    request: Request,
    metadata: Metadata,
    options: Partial<CallOptions>,
    callback: (error: ServiceError | null, response: Response) => void,
  ]
) => ClientUnaryCall;

/**
 * Reconnects within a second instead of grpc-js's two minutes, because an operator is waiting. HTTP
 * proxy variables are ignored, so that the service key never goes to an outbound proxy.
 */
const CHANNEL = {
  "grpc.enable_http_proxy": 0,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
};

/**
 * Creates the gRPC clients, which connect on their first call. They follow renewals of the TLS
 * files and of the service key's file until they are closed.
 */
export function connect(options: ConnectionOptions, serviceKey = readServiceKey()): Connection {
  const tls = followTls(options);
  const { metadata, ...key } = followServiceKey(options, serviceKey);
  const channel = {
    ...CHANNEL,
    interceptors: [explainExpiredCertificate(tls.certificate, systemClock)],
  };
  const { target } = options;
  const sessions = new (onOwnGrpc(SessionServiceClient))(target, tls.credentials, channel);
  const admin = new (onOwnGrpc(AdminServiceClient))(target, tls.credentials, channel);
  return {
    sessions,
    admin,
    target,
    isPlaintext: !usesTls(options),
    metadata,
    close: () => {
      for (const client of [sessions, admin]) client.close();
      for (const watch of [tls, key]) watch.stop();
    },
  };
}

/** The connection options of an SDK client. */
interface SdkOptions {
  readonly target: string;
  readonly credentials: "plaintext" | Partial<Record<`${keyof Pems}File`, string>>;
  readonly serviceKey?: string;
  readonly serviceKeyFile?: string;
}

/**
 * Returns the SDK options for the same connection. They name the files, so that the SDK follows
 * renewals. Throws a `CommandError` if a file is unusable.
 */
export function sdkOptions(options: ConnectionOptions, serviceKey = readServiceKey()): SdkOptions {
  const { target, ca, cert, key } = options;
  const isPlaintext = readSecurity(options) === "plaintext";
  const serviceKeyFile = fileOfKey(options, serviceKey);
  const files = {
    ...(ca !== undefined && { rootCertificatesFile: ca }),
    ...(cert !== undefined && { certificateChainFile: cert }),
    ...(key !== undefined && { privateKeyFile: key }),
  };
  return {
    target,
    credentials: isPlaintext ? "plaintext" : files,
    ...(serviceKey !== undefined &&
      (serviceKeyFile === undefined ? { serviceKey } : { serviceKeyFile })),
  };
}

/**
 * Rebuilds a generated client class with the server's copy of grpc-js. In a project that has
 * another grpc-js version, the generated class uses that copy, which rejects our credentials and
 * metadata.
 */
function onOwnGrpc<Class extends { service: ServiceDefinition; serviceName: string }>(
  generated: Class,
): Class {
  return makeGenericClientConstructor(generated.service, generated.serviceName) as unknown as Class;
}

/**
 * Calls a unary method, and throws a `CommandError` if it fails. A RESOURCE_EXHAUSTED error that
 * carries a retry delay is retried after that delay, within the original deadline.
 */
export async function call<Request, Response>(
  { metadata, target, isPlaintext }: Pick<Connection, "metadata" | "target" | "isPlaintext">,
  method: UnaryMethod<Request, Response>,
  request: Request,
): Promise<Response> {
  const deadline = systemClock.wallMs() + COMMAND_DEADLINE_MS;
  for (;;) {
    const { error, response } = await new Promise<Answer<Response>>((resolve) => {
      method(request, metadata, { deadline }, (failure, reply) => {
        resolve({ error: failure, response: reply });
      });
    });
    if (error === null) return response;
    const pauseMs = error.code === status.RESOURCE_EXHAUSTED ? retryAfterMs(error) : undefined;
    if (pauseMs === undefined || systemClock.wallMs() + pauseMs >= deadline) {
      throw toCommandError(error, target, isPlaintext);
    }
    await sleep(pauseMs);
  }
}

interface Answer<Response> {
  readonly error: ServiceError | null;
  readonly response: Response;
}

/** Converts a failed call to a `CommandError` with its gRPC status, reason and message. */
export function toCommandError(
  error: ServiceError,
  target: string,
  isPlaintext = false,
): CommandError {
  const failure = connectionFailureOf(error.details);
  const { code, details } = error;
  return failureToCommandError(
    { code, details, failure, reason: reasonOf(error) },
    target,
    isPlaintext,
  );
}

/** The parts of a failed call that its message shows. */
interface CallFailure extends Pick<ServiceError, "code" | "details"> {
  readonly failure: ConnectionFailure | undefined;
  /** The name of the `ErrorReason`, or an empty string. */
  readonly reason: string;
}

/** Creates the `CommandError` for the parts of a failed call. */
export function failureToCommandError(
  parts: CallFailure,
  target: string,
  isPlaintext: boolean,
): CommandError {
  const { code, details, failure } = parts;
  const reason = failure ?? parts.reason;
  const label = reason === "" ? status[code] : `${status[code]} ${reason}`;
  const advice = adviceFor(failure, isPlaintext);
  const why =
    failure === undefined
      ? inOneLine(details)
      : `${describeConnectionFailure(failure, details)} (--target ${shownTarget(target)})${advice}`;
  return new CommandError(exitCodeOf(code), `${label}: ${why}`);
}

function adviceFor(failure: ConnectionFailure | undefined, isPlaintext: boolean): string {
  if (failure === "client-certificate-required") return "; pass --cert and --key";
  return isPlaintext && (failure === "connection-closed" || failure === "not-http2")
    ? ". This command used no TLS. If the authority does, pass a caller's file with --env, or pass --ca"
    : "";
}

/** Omits credentials, which a URL that was passed as the target by mistake can contain. */
function shownTarget(target: string): string {
  return target.replace(/^.*@/s, "[redacted]@").slice(0, 200);
}

function inOneLine(details: string): string {
  return details.replace(/\s+/g, " ").trim().replace(/\.$/, "");
}

function reasonOf(error: ServiceError): string {
  const info = detailOf(error, "google.rpc.ErrorInfo");
  return info === undefined ? "" : ErrorInfo.decode(info).reason;
}

function retryAfterMs(error: ServiceError): number | undefined {
  const info = detailOf(error, "google.rpc.RetryInfo");
  const delay = info && RetryInfo.decode(info).retryDelay;
  return delay && ceilMillis(delay);
}

/** Returns the error detail of the given protobuf type from a failed call's trailers. */
function detailOf(error: ServiceError, type: string): Buffer | undefined {
  const [trailer] = error.metadata.get("grpc-status-details-bin");
  if (!Buffer.isBuffer(trailer)) {
    return undefined;
  }
  return Status.decode(trailer).details.find(({ typeUrl }) => typeUrl.endsWith(`/${type}`))?.value;
}

/**
 * Reads the TLS files. Throws a `CommandError` if a file is unusable, or if the options would
 * connect to a non-loopback address without TLS and without `--plaintext`.
 */
export function readSecurity(options: ConnectionOptions): Security {
  const { cert, key } = options;
  if ((cert === undefined) !== (key === undefined)) {
    throw new CommandError(
      EXIT.usage,
      `${cert === undefined ? "--key requires --cert" : "--cert requires --key"}. Pass both or neither. Their variables are COATCHECK_CERT and COATCHECK_CERT_KEY.`,
    );
  }
  if (usesTls(options)) return readTls(options);
  if (options.plaintext !== true && !hostsOf(options.target).every(isLoopback)) {
    throw new CommandError(
      EXIT.usage,
      `Refusing to connect to ${shownTarget(options.target)} without TLS, because it is not a loopback address. ` +
        "Pass --tls or --ca to use TLS, or --plaintext to connect without encryption.",
    );
  }
  return "plaintext";
}

function usesTls({ tls, ca, cert }: ConnectionOptions): boolean {
  return tls === true || ca !== undefined || cert !== undefined;
}

/** Returns the hosts of a gRPC target. An `ipv4:` or `ipv6:` target can list several. */
function hostsOf(target: string): readonly string[] {
  const addresses = target.replace(/^(?:dns:\/*|ipv[46]:)/, "").split(",");
  return addresses.map((address) => /^\[?([^\]]*?)\]?(?::\d+)?$/.exec(address)?.[1] ?? address);
}

function readTls({ ca, cert, key }: ConnectionOptions): Pems {
  try {
    const root = ca === undefined ? {} : { rootCertificates: readCertificates(ca) };
    if (cert === undefined || key === undefined) return root;
    const identity = readIdentity(cert, key);
    return { ...root, privateKey: identity.key, certificateChain: identity.cert };
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new CommandError(EXIT.usage, error.message);
  }
}

/** The credentials of a channel, and the client certificate that they currently present. */
interface LiveTls extends FileWatch {
  readonly credentials: ChannelCredentials;
  readonly certificate: () => Buffer | undefined;
}

function followTls(options: ConnectionOptions): LiveTls {
  const { ca, cert, key } = options;
  const security = readSecurity(options);
  let pems = security === "plaintext" ? {} : security;
  let current = security === "plaintext" ? credentials.createInsecure() : sslCredentials(pems);
  const watch = onRenewal([ca, cert, key], () => {
    const next = readTls(options);
    if (next.certificateChain && cert !== undefined) refuseExpired(next.certificateChain, cert);
    [pems, current] = [next, sslCredentials(next)];
  });
  return {
    ...watch,
    credentials: security === "plaintext" ? current : renewableCredentials(() => current),
    certificate: () => pems.certificateChain,
  };
}

function sslCredentials({
  rootCertificates,
  privateKey,
  certificateChain,
}: Pems): ChannelCredentials {
  return omitIpServerName(credentials.createSsl(rootCertificates, privateKey, certificateChain));
}

const KEY_FILE_BYTES_MAX = 64 * 1024;

/** Reads the service key from its file or the environment. Returns undefined if there is none. */
export function readServiceKey(): string | undefined {
  const { path = "", key: given = "" } = readServiceKeySource();
  const name = path === "" ? "COATCHECK_SERVICE_KEY" : "the file in COATCHECK_SERVICE_KEY_FILE";
  const key = (path === "" ? given : readInput(path, name, KEY_FILE_BYTES_MAX)).trim();
  // grpc-js would refuse such a key with an error that quotes it.
  if (/[^ -~]/.test(key)) {
    const cause = /[\r\n]/.test(key) ? "several lines" : "a control or non-ASCII character";
    throw new CommandError(
      EXIT.usage,
      `Cannot use ${name}: it has ${cause}. A service key is one line of printable ASCII.`,
    );
  }
  return key === "" ? undefined : key;
}

/** Returns the path of the service key's file, unless it is a pipe, which can be read only once. */
function renewableKeyFile(): string | undefined {
  const { path = "" } = readServiceKeySource();
  return path !== "" && statSync(path, { throwIfNoEntry: false })?.isFile() === true
    ? path
    : undefined;
}

/** Returns the file from which a key was read, or undefined if the key has another source. */
function fileOfKey(options: ConnectionOptions, key: string | undefined): string | undefined {
  const path = options.hasOwnKey === true ? undefined : renewableKeyFile();
  return path !== undefined && readServiceKey() === key ? path : undefined;
}

function followServiceKey(
  options: ConnectionOptions,
  first: string | undefined,
): FileWatch & { readonly metadata: Metadata } {
  const metadata = new Metadata();
  if (first !== undefined) metadata.set("authorization", `Bearer ${first}`);
  const watch = onRenewal([fileOfKey(options, first)], () => {
    const key = renewableKeyFile() === undefined ? undefined : readServiceKey();
    if (key === undefined || !/^\S{43,128}$/.test(key)) {
      throw new CommandError(
        EXIT.usage,
        "Cannot use the file in COATCHECK_SERVICE_KEY_FILE: it is missing, or has no key of 43 to 128 characters",
      );
    }
    metadata.set("authorization", `Bearer ${key}`);
  });
  return { ...watch, metadata };
}
