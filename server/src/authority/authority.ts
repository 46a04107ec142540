import type { Clock } from "../base/clock.js";
import type { ListenAddress } from "../base/listen-address.js";
import type { Log } from "../base/log.js";
import type { LimitOverrides } from "../configuration/limits.js";
import type { PolicyOverrides } from "../configuration/policies.js";
import type { AuthorityStats } from "../rpc/admin/admin-service.js";
import type { Store, StoreOptions } from "../store/store.js";
import type { OtlpSettings } from "../telemetry/otlp-export.js";
import type { TlsFiles } from "../transport/certificate-files.js";
import type { WatchOptions } from "../watch/tail/watch-options.js";
import type { ConnectionLimits } from "./grpc-options.js";

/** The options of an authority. Each has a default that is safe on one machine. */
export interface AuthorityOptions {
  /** The address to listen on. @default 127.0.0.1 and any free port */
  readonly listen?: ListenAddress;
  /** Makes the store that keeps the sessions. @default a new memory store */
  readonly createStore?: (options: StoreOptions & { readonly clock: Clock }) => Store;
  /** The policies by name; a field left out has the default policy's. "default" may be changed. */
  readonly policies?: PolicyOverrides;
  /** The staleness bound L, in ms. @default 3000 */
  readonly maxStalenessMs?: number;
  /** True if schemas are served, for tools such as grpcurl. @default false */
  readonly reflection?: boolean;
  /** The certificates. Without them the authority speaks plaintext. */
  readonly tls?: TlsFiles | undefined;
  /** The path of the configuration file. Given, it decides about policies. */
  readonly configurationPath?: string | undefined;
  /** True if another address than loopback may be served without TLS. @default false */
  readonly dangerousPlaintext?: boolean;
  /** The clock of the store and the watch; deadlines of calls are the system's. */
  readonly clock?: Clock;
  readonly log?: Log;
  /** The address that serves metrics, in the text format of Prometheus. @default none */
  readonly metricsListen?: ListenAddress | undefined;
  /** The signals that go to a collector of OpenTelemetry. @default none */
  readonly otlp?: OtlpSettings | undefined;
  /** The path of a file that gets the audit trail as lines of JSON. @default none */
  readonly auditPath?: string | undefined;
  /** True if this replica writes nothing to the audit trail. @default false */
  readonly noAudit?: boolean;
  /** The path of a file that gets ended sessions as lines of JSON. @default none */
  readonly archivePath?: string | undefined;
  /** The limits of the watch, for tests that need small ones. */
  readonly watch?: Partial<WatchOptions> & {
    /** Accepted for older programs and ignored: events are no longer held back to be combined. */
    readonly coalesceMs?: number;
  };
  /** The limits that come before those of the configuration file. */
  readonly limits?: LimitOverrides;
  /** The ages at which connections end, for tests that cannot wait for the usual ones. */
  readonly connections?: ConnectionLimits;
  /** The window over which watchers reconnect when the replica drains, in ms. @default 5000 */
  readonly drainReconnectMs?: number;
}

/** A running authority. */
export interface Authority {
  /** The address, `host:port` as a gRPC target. */
  readonly address: string;
  readonly port: number;
  /** The address of the metrics, `host:port`; undefined where none are served. */
  readonly metricsAddress: string | undefined;
  /** Reads the id of the store's data. Rejects while the store has never been reached. */
  deploymentId(): Promise<string>;
  /** True if the store answers, as the health service says. */
  readonly isReady: boolean;
  /** True if callers are told apart. Where not, every local caller may do everything. */
  readonly hasCallers: boolean;
  /** Reads certificates and configuration again. A file that cannot be used changes nothing. */
  reload(): void;
  /** Reads the counters and gauges of this replica. */
  stats(): AuthorityStats;
  /** Stops gracefully, in at most 25 s. Calling it twice waits for the first. */
  drain(): Promise<void>;
  /** Stops at once: streams are ended, calls in flight fail. */
  close(): Promise<void>;
}
