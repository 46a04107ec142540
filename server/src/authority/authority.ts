import type { ListenAddress } from "../base/address.ts";
import type { Clock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { LimitOverrides } from "../configuration/limits.ts";
import type { PolicyOverrides } from "../configuration/policies.ts";
import type { Settings } from "../configuration/settings.ts";
import type { WatchOptions } from "../revocations/log/watch-options.ts";
import type { AuthorityStats } from "../rpc/admin/admin-service.ts";
import type { Store, StoreOptions } from "../store/store.ts";
import type { OtlpSettings } from "../telemetry/otlp-export.ts";
import type { TlsFiles } from "../transport/certificate-files.ts";
import type { ConnectionLimits } from "./grpc-options.ts";

/**
 * The options of an authority instance. All are optional, and the defaults expose only loopback.
 */
export interface AuthorityOptions {
  /** The address to listen on. @default 127.0.0.1 and any free port */
  readonly listen?: ListenAddress;
  /** Creates the session store. @default a new memory store */
  readonly createStore?: (options: StoreOptions & { readonly clock: Clock }) => Store;
  /**
   * Session policies by name. An omitted field is inherited from the built-in policy of the same
   * name, or else from the built-in default policy. Ignored if `configurationPath` is set.
   */
  readonly policies?: PolicyOverrides;
  /**
   * The staleness bound L: the longest time for which a cache may accept a revoked session, in ms.
   *
   * @default 3000
   */
  readonly maxStalenessMs?: number;
  /** Enables gRPC server reflection, for tools such as grpcurl. @default false */
  readonly reflection?: boolean;
  /** The paths of the TLS certificate files. If omitted, the authority serves plaintext. */
  readonly tls?: TlsFiles | undefined;
  /** The path of the YAML configuration file. Its policies replace the `policies` option. */
  readonly configurationPath?: string | undefined;
  /** A configuration in the file's format, used if there is no `configurationPath`. */
  readonly configurationText?: string | undefined;
  /** Allows listening on a non-loopback address without TLS. @default false */
  readonly dangerousPlaintext?: boolean;
  /** The clock for the store and for watch streams. Call deadlines always use the system clock. */
  readonly clock?: Clock;
  /** Receives the authority's log entries. @default nothing is logged */
  readonly log?: Log;
  /** The address on which to serve Prometheus metrics. @default metrics are not served */
  readonly metricsListen?: ListenAddress | undefined;
  /**
   * The address on which to serve `/livez` and `/readyz`, always as plain HTTP.
   *
   * @default they are not served
   */
  readonly healthListen?: ListenAddress | undefined;
  /** Selects the traces and metrics to export to an OpenTelemetry collector. @default none */
  readonly otlp?: OtlpSettings | undefined;
  /** The path of a file to which the audit trail is exported as JSON lines. @default none */
  readonly auditPath?: string | undefined;
  /** Stops this instance from writing to the audit trail. @default false */
  readonly noAudit?: boolean;
  /** Refuses the write streams, so that clients send writes as unary calls. @default false */
  readonly noWriteStreams?: boolean;
  /** The path of a file to which ended sessions are appended as JSON lines. @default none */
  readonly archivePath?: string | undefined;
  /** Overrides the limits and intervals of watch streams, for tests that need small values. */
  readonly watch?: Partial<WatchOptions>;
  /** Limits by their camelCase names. They override the limits in the configuration file. */
  readonly limits?: LimitOverrides;
  /** Overrides the maximum age of a connection, for tests that cannot wait for the default. */
  readonly connections?: ConnectionLimits;
  /**
   * The period over which `drain()` spreads the reconnection of watch streams, in ms.
   *
   * @default 5000
   */
  readonly drainReconnectMs?: number;
}

/** The options with those that are not part of the public API. */
export interface InternalOptions extends AuthorityOptions {
  /** The callers of a test authority that has no configuration. */
  readonly callerDirectory?: Settings["callers"];
  /** Tests set it, so that the same keys share a rate limit in every run. */
  readonly slotSecret?: string;
  /** Limits `reflection` to the time without callers, which a reload can add. */
  readonly callersEndReflection?: boolean;
  /** Returns true if a Redis password or certificate file has become unusable. */
  readonly areRedisCredentialsRejected?: () => boolean;
}

/** A running authority instance. */
export interface Authority {
  /** The `host:port` on which the instance listens. Pass it to a client as its `target`. */
  readonly address: string;
  /** The port on which the instance listens. */
  readonly port: number;
  /** The `host:port` of the metrics endpoint, or undefined if metrics are not served. */
  readonly metricsAddress: string | undefined;
  /** The `host:port` of `/livez` and `/readyz`, or undefined if they are not served. */
  readonly healthAddress?: string | undefined;
  /** Reads the id that identifies the store's data set. Rejects if the store was never reached. */
  deploymentId(): Promise<string>;
  /** True while the instance can use its store, and its gRPC health service reports SERVING. */
  readonly isReady: boolean;
  /** True if callers are configured. If not, every program that can connect has full access. */
  readonly hasCallers: boolean;
  /** Reloads the certificates and the configuration file. An invalid file is logged and ignored. */
  reload(): void;
  /** Returns the counters and gauges of this instance. */
  stats(): AuthorityStats;
  /** Shuts down gracefully within 25 s. A second call waits for the same shutdown. */
  drain(): Promise<void>;
  /** Shuts down immediately. Streams are ended, and calls in flight fail. */
  close(): Promise<void>;
}
