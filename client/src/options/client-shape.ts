import type { Tenants } from "../base/event.js";
import { InvalidArgumentError } from "../base/invalid-argument.js";
import {
  isServiceKey,
  type ClientCredentials,
  type ServiceKey,
  type TlsCredentials,
} from "../transport/channel-options.js";
import type { SessionClientOptions } from "./client-options.js";
import {
  buffer,
  bytes,
  flag,
  text,
  texts,
  within,
  withMethods,
  whole,
  type Kind,
} from "./kinds.js";
import { nested, type Shape } from "./read-options.js";

/**
 * The least L that intervals and deadlines are made of, in ms. With a shorter one a Sync would
 * be given no time to be answered, and the next would follow at once. A lease that is granted
 * for less is not lengthened.
 */
export const STALENESS_MIN_MS = 100;

/** The longest L that a deployment may have, in ms. A longer lease is cut to it. */
export const STALENESS_MAX_MS = 60_000;

/** An address of the authority: any gRPC name. */
export const ADDRESS = bytes(1, 1_024);

const NAME = bytes(1, 128);

/** The tenants that one request may name. A service of more asks for all that it may see. */
const TENANTS_MAX = 64;

const TENANTS: Kind<Tenants> = (given, option) => {
  if (given === "*") return given;
  const ids = texts(1, TENANTS_MAX)(given, option);
  return [...new Set(ids.map((id) => NAME(id, option)))];
};

const TLS: Shape<TlsCredentials> = {
  rootCertificates: buffer,
  privateKey: buffer,
  certificateChain: buffer,
};

const CREDENTIALS: Kind<ClientCredentials> = (given, option) => {
  if (given === "plaintext") return given;
  if (typeof given === "string") {
    throw new InvalidArgumentError(option, '"plaintext", or an object of certificates for TLS');
  }
  const tls = nested(TLS)(given, option);
  if ((tls.privateKey === undefined) !== (tls.certificateChain === undefined)) {
    throw new InvalidArgumentError(option, "`privateKey` and `certificateChain`: both or neither");
  }
  return tls;
};

const SERVICE_KEY: Kind<ServiceKey> = (given, option) => {
  const isAsync = Object.prototype.toString.call(given) === "[object AsyncFunction]";
  if (typeof given === "function" && !isAsync) return given as () => string;
  if (isServiceKey(given)) return given;
  throw new InvalidArgumentError(
    option,
    "43 to 128 printable ASCII characters, or a function that returns them",
  );
};

/** The kinds of the options of a client. */
export const CLIENT: Shape<SessionClientOptions> = {
  target: text,
  watchTarget: text,
  credentials: CREDENTIALS,
  serviceKey: SERVICE_KEY,
  tenantId: NAME,
  tenantIds: TENANTS,
  clientName: NAME,
  instanceId: NAME,
  maxStalenessMs: within(STALENESS_MIN_MS, STALENESS_MAX_MS, "ms"),
  cacheEntriesMax: whole(0, 10_000_000),
  deadlineMs: within(10, 60_000, "ms"),
  touchFlushMs: within(100, 60_000, "ms"),
  followUnprovenMaxMs: within(1_000, 86_400_000, "ms"),
  inFlightMax: whole(1, 100_000),
  batching: flag,
  logger: withMethods("a logger with `info` and `warn`", ["info", "warn"]),
  meterProvider: withMethods("a MeterProvider of OpenTelemetry", ["getMeter"]),
  tracerProvider: withMethods("a TracerProvider of OpenTelemetry", ["getTracer"]),
  clock: withMethods("a Clock", ["monotonicMs", "wallMs", "setTimer"]),
  randomness: withMethods("a Randomness", ["fraction", "requestId", "secret"]),
  transport: withMethods("a Transport", ["validate", "sync", "watch", "close"]),
};
