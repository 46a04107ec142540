import type { MeterProvider, Tracer, TracerProvider } from "@opentelemetry/api";

import { systemClock, type Clock } from "../base/clock.ts";
import type { Tenants } from "../base/event.ts";
import {
  argumentError,
  describeValue,
  InvalidArgumentError,
  wrongValue,
} from "../base/invalid-argument.ts";
import type { Logger } from "../base/logger.ts";
import { systemRandomness, type Randomness } from "../base/random.ts";
import type { CacheLimits } from "../cache/validation-cache.ts";
import { backgroundClock, callService } from "../tracing/background.ts";
import {
  type ClientCredentials,
  type ServiceKey,
  toServiceKey,
  type TlsCredentials,
} from "../transport/channel-options.ts";
import { loggerOption } from "./logger-option.ts";
import {
  buffer,
  bytes,
  flag,
  type OptionValidator,
  signal,
  stringList,
  integer,
  numberInRange,
  withMethods,
} from "./option-validators.ts";
import { nested, readOptions, type Schema } from "./read-options.ts";

/** The options of {@link SessionClient.ready}. */
export interface ReadyOptions {
  /**
   * Stops the wait, which then rejects with the reason `cancelled`. By default, there is no time
   * limit.
   */
  readonly signal?: AbortSignal;
}

export const READY: Schema<ReadyOptions> = { signal };

/** The SDK version that is reported to the authority. */
export const SDK_VERSION = "0.7.0";

/** The options of {@link createSessionClient}. */
export interface SessionClientOptions {
  /**
   * The authority's address as a gRPC name, such as `dns:///authority.internal:7443` or
   * `ipv4:10.0.0.1:7443,10.0.0.2:7443`. Calls are spread round-robin over all its addresses.
   */
  readonly target: string;
  /**
   * A separate address for the watch stream, such as authority instances reserved for streams. The
   * client still polls `target` for missed revocations (Sync requests), so the staleness bound
   * holds even if this address fails. Defaults to `target`.
   */
  readonly watchTarget?: string;
  /**
   * Limits the client to this many of the addresses of `target`, and of `watchTarget`, from 1 to
   * 1,000. Each client picks its own at random, and takes others while those fail. Set it to 3 if a
   * large fleet would exceed the connection limits of the authority instances. Rate limits count
   * per instance, so this client can then reach only the limits of its subset. By default, the
   * client connects to all addresses.
   */
  readonly subsetSize?: number;
  /**
   * The TLS certificates, or `"plaintext"`, which sends tokens unencrypted and is meant for
   * loopback only. Defaults to TLS with the system's trusted root certificates.
   */
  readonly credentials?: ClientCredentials;
  /**
   * The key that identifies this service if the authority does not see its client certificate: 43
   * to 128 printable ASCII characters. Surrounding white space and a byte-order mark are ignored,
   * and the key is never logged. By default, no key is sent.
   *
   * To change the key without a restart, pass a synchronous function, which the SDK calls for each
   * call and each stream. Cache misses use a new key within 45 s, or as soon as the authority stops
   * accepting the old one. If the function throws or returns no usable key, the request is sent
   * without one. If the authority rejects a request that had no key, the message of the
   * `caller-unknown` error says so.
   */
  readonly serviceKey?: ServiceKey;
  /**
   * The path of a file that contains the service key, instead of `serviceKey`. The SDK checks the
   * file every second, and keeps the previous key while the file is unusable.
   */
  readonly serviceKeyFile?: string;
  /** The tenant that this client serves, 1 to 128 bytes. Pass either this or `tenantIds`. */
  readonly tenantId?: string;
  /**
   * The tenants of a client that serves several: a list of 1 to 64 ids, or `"*"` for all tenants
   * that this service has access to. All these tenants share one watch stream, one polling loop and
   * one cache. Pass either this or `tenantId`.
   */
  readonly tenantIds?: Tenants;
  /** The name that operators see for this service, 1 to 128 bytes. */
  readonly clientName: string;
  /** The name that operators see for this process, 1 to 128 bytes. Defaults to a random id. */
  readonly instanceId?: string;
  /**
   * The longest time for which this client's cache may accept a revoked session, from 100 to 60,000
   * ms. It defaults to the authority's staleness bound and can only shorten it. The client polls
   * the authority for missed revocations three times within this period, so a smaller value means
   * more requests and less tolerance of a slow network.
   */
  readonly maxStalenessMs?: number;
  /**
   * The maximum number of cached sessions, from 0 (no caching) to 10,000,000. Each takes about
   * 1.5 KB plus its attributes and device. The cache also remembers up to this many revoked
   * sessions. Defaults to 100,000.
   */
  readonly cacheEntriesMax?: number;
  /**
   * The maximum total size of the cached sessions' attributes in UTF-8, and of the delegation tokens
   * and signed sessions that the client reuses, from 64 KiB to 1 TiB.
   * Defaults to 256 MiB, or to 2 KiB times `cacheEntriesMax` if that is more.
   */
  readonly cacheBytesMax?: number;
  /**
   * The time limit of a call, including retries, from 10 to 60,000 ms. A validation request is also
   * limited to half of the staleness bound. Defaults to 1,000.
   */
  readonly deadlineMs?: number;
  /**
   * How often the client reports activity on cached sessions and locally rejected tokens to the
   * authority, from 100 to 60,000 ms. If a session would reach its idle timeout within
   * `2 × touchFlushMs`, the SDK validates it with the authority instead of the cache. Defaults to
   * 5,000.
   */
  readonly touchFlushMs?: number;
  /**
   * How long a connection that is watched with `follow` stays open while the client cannot confirm
   * that its session is valid, from 1,000 to 86,400,000 ms. The count starts once the cache lease
   * has expired, so a session that is revoked during an outage can stay connected for this time
   * plus about twice the staleness bound. Defaults to 30,000.
   */
  readonly followUnprovenMaxMs?: number;
  /**
   * The maximum number of validations that may wait for the authority at once, from 1 to 100,000.
   * Further cache misses return `unavailable` with the reason `too-many-calls`. Defaults to 10,000.
   */
  readonly inFlightMax?: number;
  /**
   * Whether cache misses, the frequent writes and Syncs use gRPC streams, which costs much less CPU
   * than a call for each. With `false`, each is a unary call. Defaults to `true`.
   */
  readonly batching?: boolean;
  /**
   * Receives state changes and warnings, never tokens. Without it, the client emits a process warning
   * only for a problem that nothing else would reveal, such as a `ready()` that keeps waiting.
   */
  readonly logger?: Logger;
  /**
   * The OpenTelemetry provider for the SDK's metrics. Without it, the same numbers are available
   * only from `status()`.
   */
  readonly meterProvider?: MeterProvider;
  /**
   * The OpenTelemetry provider for spans of cache misses and calls. Without it, the SDK creates no
   * spans and does not propagate the trace context.
   */
  readonly tracerProvider?: TracerProvider;
  /** Replaces the system clock, for tests. `@coatcheck/server/testing` exports a `ManualClock`. */
  readonly clock?: Clock;
  /** Replaces the source of randomness, for tests. */
  readonly randomness?: Randomness;
}

/** The client's options with all defaults applied. */
export interface ResolvedOptions {
  readonly target: string;
  readonly watchTarget: string;
  readonly subsetSize: number | undefined;
  readonly credentials: ClientCredentials;
  readonly serviceKey: ServiceKey | undefined;
  readonly serviceKeyFile: string | undefined;
  /**
   * The tenants to name in requests. An empty list means all tenants that the caller may access.
   */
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
  readonly hasSystemClock: boolean;
  /** Reports a call to a `ManualClock`, which waits for it. Undefined for any other clock. */
  readonly onCall: ((call: Promise<unknown>) => void) | undefined;
  readonly randomness: Randomness;
}

/** The member that identifies the `ManualClock` of `@coatcheck/server/testing`. */
const ON_CALL = Symbol.for("coatcheck.clock.onCall");

/** The staleness bound L to assume until the authority reports its own, in ms. */
export const INITIAL_STALENESS_MS = 3_000;

/** The number of cutoffs to remember. Evicting one is safe and only causes extra calls. */
const CUTOFFS_MAX = 10_000;
const OWN_MUTATIONS_MAX = 10_000;
const FOLLOWERS_MAX = 100_000;
/**
 * The number of sessions tracked for `onEnded`, unless the cache is larger. Each costs as much as a
 * cache entry.
 */
const AWAITED_ENDS_MAX = 100_000;
const TOUCHES_MAX = 100_000;

/**
 * The smallest L from which intervals and deadlines are derived, in ms. With a smaller value, a
 * Sync would time out before it could be answered and the next would follow immediately. This
 * minimum never extends a lease.
 */
export const STALENESS_MIN_MS = 100;

/** The largest L that a deployment may have, in ms. A longer lease is shortened to this. */
const STALENESS_MAX_MS = 60_000;

/** An address of the authority: any gRPC name. */
const ADDRESS = bytes(1, 1_024);

const NAME = bytes(1, 128);

/** The number of tenants that one request may name. A service with more tenants uses `"*"`. */
const TENANTS_MAX = 64;

const TENANTS: OptionValidator<Tenants> = (input, option) => {
  if (input === "*") return input;
  const ids = stringList(1, TENANTS_MAX)(input, option);
  return [...new Set(ids.map((id) => NAME(id, option)))];
};

const PATH = bytes(1, 4_096);

const TLS: Schema<TlsCredentials> = {
  rootCertificates: buffer,
  privateKey: buffer,
  certificateChain: buffer,
  rootCertificatesFile: PATH,
  privateKeyFile: PATH,
  certificateChainFile: PATH,
};

const CREDENTIALS: OptionValidator<ClientCredentials> = (input, option) => {
  if (input === "plaintext") return input;
  if (typeof input === "string") {
    throw wrongValue(option, '"plaintext" or an object with TLS certificates', input);
  }
  const tls = nested(TLS)(input, option);
  for (const name of ["rootCertificates", "privateKey", "certificateChain"] as const) {
    if (tls[name] !== undefined && tls[`${name}File`] !== undefined) {
      throw cannotCombine(`${option}.${name}File`, `${option}.${name}`);
    }
  }
  for (const form of ["", "File"] as const) {
    const pair = [`privateKey${form}`, `certificateChain${form}`] as const;
    const [missing, alsoMissing] = pair.filter((name) => tls[name] === undefined);
    if (missing === undefined || alsoMissing !== undefined) continue;
    throw argumentError(
      option,
      `Invalid ${option}: mutual TLS needs both ${pair.join(" and ")}, but ${missing} is missing`,
    );
  }
  return tls;
};

const SERVICE_KEY: OptionValidator<ServiceKey> = (input, option) => {
  const isAsync = Object.prototype.toString.call(input) === "[object AsyncFunction]";
  if (typeof input === "function" && !isAsync) return input as () => string;
  const key = toServiceKey(input);
  if (key !== undefined) return key;
  throw new InvalidArgumentError(
    option,
    "43 to 128 printable ASCII characters without spaces, or a synchronous function that returns " +
      `them; received ${isAsync ? "an async function" : describeValue(input)}`,
  );
};

export const CLIENT: Schema<SessionClientOptions> = {
  target: ADDRESS,
  watchTarget: ADDRESS,
  subsetSize: integer(1, 1_000),
  credentials: CREDENTIALS,
  serviceKey: SERVICE_KEY,
  serviceKeyFile: PATH,
  tenantId: NAME,
  tenantIds: TENANTS,
  clientName: NAME,
  instanceId: NAME,
  maxStalenessMs: numberInRange(STALENESS_MIN_MS, STALENESS_MAX_MS, "ms"),
  cacheEntriesMax: integer(0, 10_000_000),
  cacheBytesMax: integer(2 ** 16, 2 ** 40),
  deadlineMs: numberInRange(10, 60_000, "ms"),
  touchFlushMs: numberInRange(100, 60_000, "ms"),
  followUnprovenMaxMs: numberInRange(1_000, 86_400_000, "ms"),
  inFlightMax: integer(1, 100_000),
  batching: flag,
  logger: loggerOption,
  meterProvider: withMethods("an OpenTelemetry MeterProvider", ["getMeter"]),
  tracerProvider: withMethods("an OpenTelemetry TracerProvider", ["getTracer"]),
  clock: withMethods("an object with the methods monotonicMs(), wallMs() and setTimer()", [
    "monotonicMs",
    "wallMs",
    "setTimer",
  ]),
  randomness: withMethods("an object with the methods fraction(), requestId() and secret()", [
    "fraction",
    "requestId",
    "secret",
  ]),
};

/** Validates the client's options and applies the defaults. Throws `InvalidArgumentError`. */
export function resolveOptions(input: SessionClientOptions): ResolvedOptions {
  const options = readOptions(input, CLIENT);
  const { cacheEntriesMax: entriesMax = 100_000, maxStalenessMs = STALENESS_MAX_MS } = options;
  const randomness = options.randomness ?? systemRandomness;
  if (options.serviceKey !== undefined && options.serviceKeyFile !== undefined) {
    throw cannotCombine("serviceKeyFile", "serviceKey");
  }
  return {
    target: CLIENT.target(options.target, "target"),
    watchTarget: options.watchTarget ?? options.target,
    subsetSize: options.subsetSize,
    credentials: options.credentials ?? {},
    serviceKey: options.serviceKey,
    serviceKeyFile: options.serviceKeyFile,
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
      bytesMax: options.cacheBytesMax ?? Math.max(256 * 2 ** 20, 2_048 * entriesMax),
      tombstonesMax: entriesMax,
      changedSessionsMax: entriesMax,
      cutoffsMax: CUTOFFS_MAX,
      ownMutationsMax: OWN_MUTATIONS_MAX,
      maxStalenessMs,
    },
    logger: options.logger && nonThrowing(options.logger),
    meterProvider: options.meterProvider,
    tracer: options.tracerProvider?.getTracer("@coatcheck/client", SDK_VERSION),
    clock: backgroundClock(options.clock ?? systemClock),
    hasSystemClock: (options.clock ?? systemClock) === systemClock,
    onCall: Object.getOwnPropertyDescriptor(options.clock ?? {}, ON_CALL)
      ?.value as ResolvedOptions["onCall"],
    randomness,
  };
}

function cannotCombine(option: string, other: string): InvalidArgumentError {
  return argumentError(option, `Cannot combine ${other} and ${option}. Pass only one of them`);
}

function tenantIdsOf({ tenantId, tenantIds }: SessionClientOptions): readonly string[] {
  if (tenantIds === undefined) return [CLIENT.tenantId(tenantId, "tenantId")];
  if (tenantId !== undefined) throw cannotCombine("tenantIds", "tenantId");
  return tenantIds === "*" ? [] : tenantIds;
}

/** Wraps a logger so that its exceptions cannot stop the Sync and stream loops. */
function nonThrowing(logger: Logger): Logger {
  function write(level: keyof Logger, ...args: Parameters<Logger["info"]>): void {
    try {
      callService(() => {
        logger[level](...args);
      });
    } catch {
      // The logger itself failed, so the error cannot be reported anywhere.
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
