import type { MeterProvider, Tracer, TracerProvider } from "@opentelemetry/api";

import { systemClock, type Clock } from "../base/clock.js";
import type { Tenants } from "../base/event.js";
import {
  argumentError,
  describeValue,
  InvalidArgumentError,
  wrongValue,
} from "../base/invalid-argument.js";
import type { Logger } from "../base/logger.js";
import { systemRandomness, type Randomness } from "../base/random.js";
import type { CacheLimits } from "../cache/validation-cache.js";
import {
  type ClientCredentials,
  type ServiceKey,
  toServiceKey,
  type TlsCredentials,
} from "../transport/channel-options.js";
import { adaptTransport, type CustomTransport } from "../transport/custom-transport.js";
import type { Transport } from "../transport/transport.js";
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
import { readArgument, readOptions, nested, type Shape } from "./read-options.js";

/** This library's version, as the authority's operators see it. */
export const SDK_VERSION = "0.2.0";

/** The options of a client. */
export interface SessionClientOptions {
  /**
   * The authority's address: any gRPC name, such as `dns:///authority.internal:7443`
   * or `ipv4:10.0.0.1:7443,10.0.0.2:7443`. Calls go to all addresses in turn.
   */
  readonly target: string;
  /**
   * The address for the revocation stream, if it is another: replicas set apart
   * for streams, or a path of its own to them. Sync stays with the calls, so that
   * the promise does not depend on this address.
   *
   * @default target
   */
  readonly watchTarget?: string;
  /**
   * The certificates for TLS, or `plaintext`, which sends tokens in clear and is
   * for loopback.
   *
   * @default TLS with the certificates the system trusts
   */
  readonly credentials?: ClientCredentials;
  /**
   * This service's key, 43 to 128 characters, for an authority that does not see its
   * certificate. A function is asked for each call, so that the key can be changed
   * while the service runs. Surrounding white space and a byte-order mark are ignored. Never logged.
   *
   * @default none: the client certificate says who calls
   */
  readonly serviceKey?: ServiceKey;
  /** The tenant whose sessions this service validates, 1 to 128 bytes. Give it or `tenantIds`. */
  readonly tenantId?: string;
  /**
   * The tenants of a service that has several: 1 to 64, or `"*"` for all that the authority
   * lets this caller see. They share one stream, one Sync and the bounds of memory.
   */
  readonly tenantIds?: Tenants;
  /** The name of this service, for operators, 1 to 128 bytes. */
  readonly clientName: string;
  /**
   * The name of this process of the service, for operators, 1 to 128 bytes.
   *
   * @default a random id
   */
  readonly instanceId?: string;
  /**
   * The longest time that a revoked session may be accepted from memory here, in
   * ms, 100 to 60,000. It can only shorten the deployment's own bound L. Smaller means
   * more Syncs (one each third) and less tolerance of a slow network.
   *
   * @default the deployment's
   */
  readonly maxStalenessMs?: number;
  /**
   * The number of sessions to keep in memory, 0 to 10,000,000. Each takes about
   * 1 KB beside its attributes and device, and a record once it is revoked. 0 keeps none.
   *
   * @default 100_000
   */
  readonly cacheEntriesMax?: number;
  /**
   * The longest time that any call may take, retries included, in ms, 10 to
   * 60,000. A validation takes at most half of the staleness bound.
   *
   * @default 1_000
   */
  readonly deadlineMs?: number;
  /**
   * The interval between reports of uses that were answered from memory, and of
   * tokens that were refused here for their binding, in ms, 100 to 60,000. A session
   * within two such intervals of its idle deadline is validated by the authority.
   *
   * @default 5_000
   */
  readonly touchFlushMs?: number;
  /**
   * The time for which a followed connection goes on while nobody can say if its session
   * lives, in ms, 1,000 to 86,400,000. A revocation during it is heard of at its end at the latest.
   *
   * @default 30_000
   */
  readonly followUnprovenMaxMs?: number;
  /**
   * The number of validations that may wait for the authority at once, 1 to
   * 100,000. One more answers `unavailable`.
   *
   * @default 10_000
   */
  readonly inFlightMax?: number;
  /**
   * True if validations that ask the authority at the same time share calls, up to 32 in one. A
   * validation may then wait 5 ms for another's call; one that is alone never waits.
   *
   * @default true
   */
  readonly batching?: boolean;
  /** The logger to tell of changes of state, and never of tokens. */
  readonly logger?: Logger;
  /** The provider to register metrics with. Without it there are none, and `status` has the numbers. */
  readonly meterProvider?: MeterProvider;
  /** The provider of spans for misses and calls. Without it there are none, and no trace is passed on. */
  readonly tracerProvider?: TracerProvider;
  /** The source of time, for tests. */
  readonly clock?: Clock;
  /** The source of randomness, for tests. */
  readonly randomness?: Randomness;
  /** The authority itself, for tests. `target` and `credentials` are then unused. */
  readonly transport?: CustomTransport;
}

/** The options with nothing left out. */
export interface ResolvedOptions {
  readonly target: string;
  readonly watchTarget: string;
  readonly credentials: ClientCredentials;
  readonly serviceKey: ServiceKey | undefined;
  /** The tenants as requests name them: none means all that the caller may see. */
  readonly tenantIds: readonly string[];
  readonly clientName: string;
  readonly instanceId: string;
  readonly deadlineMs: number;
  readonly touchFlushMs: number;
  readonly followUnprovenMaxMs: number;
  readonly inFlightMax: number;
  readonly batching: boolean;
  readonly followersMax: number;
  readonly awaitedEndsMax: number;
  readonly touchesMax: number;
  readonly maxStalenessMs: number;
  readonly cache: CacheLimits;
  readonly logger: Logger | undefined;
  readonly meterProvider: MeterProvider | undefined;
  readonly tracer: Tracer | undefined;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly transport: Transport | undefined;
}

/** The staleness bound L to assume until the authority has told its own, in ms. */
export const INITIAL_STALENESS_MS = 3_000;

/** The number of cutoffs to remember. Forgetting one is safe: it only costs calls. */
const CUTOFFS_MAX = 10_000;
const OWN_MUTATIONS_MAX = 10_000;
const FOLLOWERS_MAX = 100_000;
/** The sessions whose ends are awaited, unless the cache is larger: each takes what an entry does. */
const AWAITED_ENDS_MAX = 100_000;
const TOUCHES_MAX = 100_000;

/**
 * The least L that intervals and deadlines are made of, in ms. With a shorter one a Sync would
 * be given no time to be answered, and the next would follow at once. A lease that is granted
 * for less is not lengthened.
 */
export const STALENESS_MIN_MS = 100;

/** The longest L that a deployment may have, in ms. A longer lease is cut to it. */
const STALENESS_MAX_MS = 60_000;

/** An address of the authority: any gRPC name. */
const ADDRESS = bytes(1, 1_024);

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
    throw wrongValue(option, '"plaintext" or an object with TLS certificates', given);
  }
  const tls = nested(TLS)(given, option);
  if ((tls.privateKey === undefined) !== (tls.certificateChain === undefined)) {
    const missing = tls.privateKey === undefined ? "privateKey" : "certificateChain";
    throw argumentError(
      option,
      `Invalid ${option}: mutual TLS needs both privateKey and certificateChain, but ${missing} is missing`,
    );
  }
  return tls;
};

const SERVICE_KEY: Kind<ServiceKey> = (given, option) => {
  const isAsync = Object.prototype.toString.call(given) === "[object AsyncFunction]";
  if (typeof given === "function" && !isAsync) return given as () => string;
  const key = toServiceKey(given);
  if (key !== undefined) return key;
  throw new InvalidArgumentError(
    option,
    "43 to 128 printable ASCII characters without spaces, or a synchronous function that returns " +
      `them; received ${isAsync ? "an async function" : describeValue(given)}`,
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
  logger: withMethods("a logger with info and warn methods", ["info", "warn"]),
  meterProvider: withMethods("an OpenTelemetry MeterProvider", ["getMeter"]),
  tracerProvider: withMethods("an OpenTelemetry TracerProvider", ["getTracer"]),
  clock: withMethods("a Clock with monotonicMs, wallMs and setTimer methods", [
    "monotonicMs",
    "wallMs",
    "setTimer",
  ]),
  randomness: withMethods("a Randomness with fraction, requestId and secret methods", [
    "fraction",
    "requestId",
    "secret",
  ]),
  transport: withMethods("a Transport with validate, sync, watch and close methods", [
    "validate",
    "sync",
    "watch",
    "close",
  ]),
};

/** Fills in the defaults and checks every bound, once. Throws `InvalidArgumentError`. */
export function resolveOptions(given: SessionClientOptions): ResolvedOptions {
  const options = readOptions(given, CLIENT);
  const { cacheEntriesMax: entriesMax = 100_000, maxStalenessMs = STALENESS_MAX_MS } = options;
  const randomness = options.randomness ?? systemRandomness;
  const clock = options.clock ?? systemClock;
  if (options.transport === undefined) {
    for (const option of ["target", "watchTarget"] as const) {
      readArgument(options[option] ?? options.target, option, ADDRESS);
    }
  }
  return {
    target: options.target,
    watchTarget: options.watchTarget ?? options.target,
    credentials: options.credentials ?? {},
    serviceKey: options.serviceKey,
    tenantIds: tenantIdsOf(options),
    clientName: CLIENT.clientName(options.clientName, "clientName"),
    instanceId: CLIENT.instanceId(options.instanceId ?? randomness.requestId(), "instanceId"),
    deadlineMs: options.deadlineMs ?? 1_000,
    touchFlushMs: options.touchFlushMs ?? 5_000,
    followUnprovenMaxMs: options.followUnprovenMaxMs ?? 30_000,
    inFlightMax: options.inFlightMax ?? 10_000,
    batching: options.batching ?? true,
    followersMax: FOLLOWERS_MAX,
    awaitedEndsMax: Math.max(entriesMax, AWAITED_ENDS_MAX),
    touchesMax: TOUCHES_MAX,
    maxStalenessMs,
    cache: {
      entriesMax,
      tombstonesMax: entriesMax,
      marksMax: entriesMax,
      cutoffsMax: CUTOFFS_MAX,
      ownMutationsMax: OWN_MUTATIONS_MAX,
      maxStalenessMs,
    },
    logger: options.logger && quiet(options.logger),
    meterProvider: options.meterProvider,
    tracer: options.tracerProvider?.getTracer("@coatcheck/client", SDK_VERSION),
    clock,
    randomness,
    transport: options.transport && adaptTransport(options.transport, clock),
  };
}

function tenantIdsOf({ tenantId, tenantIds }: SessionClientOptions): readonly string[] {
  if (tenantIds === undefined) return [CLIENT.tenantId(tenantId, "tenantId")];
  if (tenantId !== undefined) {
    throw argumentError(
      "tenantIds",
      "Cannot combine tenantId and tenantIds. Pass only one of them",
    );
  }
  return tenantIds === "*" ? [] : tenantIds;
}

/** Wraps a logger so that one that throws does not end the loops that keep the promise. */
function quiet(logger: Logger): Logger {
  function write(level: keyof Logger, ...args: Parameters<Logger["info"]>): void {
    try {
      logger[level](...args);
    } catch {
      // There is nobody left to tell.
    }
  }
  return {
    info: (...args) => {
      write("info", ...args);
    },
    warn: (...args) => {
      write("warn", ...args);
    },
  };
}
