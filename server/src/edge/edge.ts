import { dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";

import {
  createSessionClient,
  InvalidArgumentError,
  type Logger,
  type SessionClientOptions,
} from "@coatcheck/client";
import { SessionGate } from "@coatcheck/client/http";
import type { Meter } from "@opentelemetry/api";

import { isLoopback, type ListenAddress } from "../base/address.ts";
import { type Clock, systemClock } from "../base/clock.ts";
import type { Log } from "../base/log.ts";
import type { Reloadable } from "../base/reloadable.ts";
import { openLiveFile } from "../configuration/live-file.ts";
import { ConfigurationFileError } from "../configuration/read-file.ts";
import { createExposition } from "../telemetry/exposition.ts";
import { DROPPED_LOG_LINES, RELOAD_FAILING } from "../telemetry/instruments.ts";
import { startMetricsServer } from "../telemetry/metrics-server.ts";
import type { RejectedFiles } from "../telemetry/metrics-snapshot.ts";
import { stderr } from "../telemetry/output.ts";
import { CertificateFiles, type TlsFiles } from "../transport/certificate-files.ts";
import { startHealthListener } from "../transport/health-listener.ts";
import type { Listener } from "../transport/http-listener.ts";
import { Decider, type GatedSettings } from "./decider.ts";
import { createExtAuthzServer } from "./ext-authz.ts";
import { authorityProblem, withHealth } from "./health.ts";
import { createHttpApi } from "./http-api.ts";
import { listenGrpc, listenHttp } from "./listeners.ts";
import { readSettings } from "./settings.ts";
import { weakenedRules } from "./weakened-rules.ts";

const PROTOCOLS = ["http", "grpc", "metrics", "health"] as const;
type Protocol = (typeof PROTOCOLS)[number];

export interface EdgeOptions {
  /** The path of the edge's YAML file, which is reloaded when it changes. */
  readonly configurationPath: string;
  /** The SDK options for connecting to the authority. */
  readonly authority: Omit<SessionClientOptions, "tenantId" | "tenantIds" | "clientName">;
  /** The listen address of each protocol. A protocol without an address is not served. */
  readonly listen: Readonly<Partial<Record<Protocol, ListenAddress | undefined>>>;
  /** The certificates of the HTTP and gRPC listeners, which are reloaded when they change. */
  readonly tls?: TlsFiles | undefined;
  /** Allows non-loopback addresses without mutual TLS. */
  readonly dangerousPlaintext?: boolean | undefined;
  readonly log: Log;
  readonly clock?: Clock;
}

export interface Edge {
  readonly addresses: Readonly<Partial<Record<Protocol, string>>>;
  /** Reloads the YAML file and the listeners' certificates. An unusable file changes nothing. */
  reload(): void;
  close(): Promise<void>;
}

/** A listen address is unavailable, or is not allowed without `dangerousPlaintext`. */
export class ListenError extends Error {}

/**
 * Starts an edge, even if the authority is unreachable. Rejects with a `ConfigurationFileError`, a
 * `CertificateError` or a `ListenError`.
 */
export async function startEdge(options: EdgeOptions): Promise<Edge> {
  const { log, clock = systemClock } = options;
  refuseExposure(options);
  const certificates = options.tls && new CertificateFiles(options.tls, log, clock);
  const metrics = createExposition();
  const rejectedCredentials = new Set<string>();
  const settings = watchSettings(
    { ...options, authority: { meterProvider: metrics.provider, ...options.authority } },
    loggerOf(log, rejectedCredentials),
  );
  const { sessions } = settings.current;
  const meter = metrics.provider.getMeter("coatcheck");
  observeProcess(meter, () => ({
    configuration: settings.isRejected,
    tls: certificates?.isRejected,
    "authority-credentials": rejectedCredentials.size > 0,
  }));
  const decisions = meter.createCounter("coatcheck.edge.decisions", {
    description:
      "Requests that the edge checked, by rule and by result code (ok, or the reason for the refusal)",
  });
  const decider = new Decider({ settings, clock, log, decisions });
  const api = createHttpApi({
    decider,
    publicKeys: async () => (await settings.current.signer?.publicKeys) ?? [],
  });
  const listeners = new Map<Protocol, Listener>();
  let closing: Promise<void> | undefined;

  function readiness(): string | undefined {
    if (closing !== undefined) return "shutting down";
    const expiresAtMs = 1000 * (certificates?.current.expiries.get("server") ?? Infinity);
    if (expiresAtMs <= clock.wallMs()) return "the certificate in --tls-cert has expired";
    return authorityProblem(sessions.status(), settings.current);
  }

  async function close(): Promise<void> {
    settings.stop();
    certificates?.stop();
    const health = listeners.get("health");
    // The health listener closes last, so that it reports the drain.
    const draining = [...listeners.values()].filter((listener) => listener !== health);
    await Promise.all(draining.map((listener) => listener.close()));
    await Promise.all([sessions.close(), health?.close()]);
  }

  try {
    await listenAll(options, listeners, {
      http: (listen) => listenHttp(withHealth(readiness, api), listen, certificates),
      grpc: (listen) => listenGrpc(createExtAuthzServer(decider), listen, certificates),
      metrics: (listen) => {
        // Metrics use mutual TLS only if plaintext is not allowed on their address.
        const isPlaintext = isLoopback(listen.host) || options.dangerousPlaintext === true;
        return startMetricsServer({ metrics, listen, log, ...(!isPlaintext && { certificates }) });
      },
      health: (listen) => startHealthListener(listen, readiness),
    });
  } catch (error) {
    await close();
    throw error;
  }
  settings.start();
  certificates?.start();
  // Connect before the first request. The SDK client logs connection failures itself.
  sessions.ready().catch(() => undefined);
  return {
    addresses: Object.fromEntries([...listeners].map(([name, { address }]) => [name, address])),
    reload() {
      settings.reload();
      certificates?.reload();
    },
    close: () => (closing ??= close()),
  };
}

/** Registers the metrics that the edge has in common with the authority. */
function observeProcess(meter: Meter, rejectedFiles: () => RejectedFiles): void {
  meter
    .createObservableCounter(DROPPED_LOG_LINES.name, { description: DROPPED_LOG_LINES.meaning })
    .addCallback((result) => {
      result.observe(stderr.dropped);
    });
  meter
    .createObservableGauge(RELOAD_FAILING.name, { description: RELOAD_FAILING.meaning })
    .addCallback((result) => {
      for (const [value, file] of RELOAD_FAILING.samples(rejectedFiles())) {
        result.observe(value, { file });
      }
    });
}

/**
 * Refuses a non-loopback address unless the edge authenticates its clients. Encryption is not
 * enough: any client can choose a rule, claim an IP address and obtain a signed assertion (S-62).
 */
function refuseExposure({ listen, tls, dangerousPlaintext }: EdgeOptions): void {
  if (tls?.clientCaPath !== undefined || dangerousPlaintext === true) return;
  for (const protocol of PROTOCOLS) {
    const address = listen[protocol];
    if (protocol === "health" || address === undefined || isLoopback(address.host)) continue;
    throw new ListenError(
      `${cannotListen(protocol, address)}: this is not a loopback address, and the edge does not ` +
        "authenticate its clients. Require client certificates with --tls-cert, --tls-key and " +
        "--tls-client-ca, or pass --dangerous-plaintext if something else protects the port.",
    );
  }
}

/** Starts a listener for each protocol that has an address, and adds it to `listeners`. */
async function listenAll(
  { listen }: EdgeOptions,
  listeners: Map<Protocol, Listener>,
  start: Record<Protocol, (listen: ListenAddress) => Promise<Listener>>,
): Promise<void> {
  for (const protocol of PROTOCOLS) {
    const address = listen[protocol];
    if (address === undefined) continue;
    const listener = await start[protocol](address).catch(() => {
      throw new ListenError(
        `${cannotListen(protocol, address)}: the port is in use or needs privileges, or this machine does not have that address.`,
      );
    });
    listeners.set(protocol, listener);
  }
}

function cannotListen(protocol: Protocol, { host, port }: ListenAddress): string {
  return `Cannot listen on ${host}:${port} (--${protocol})`;
}

/** Loads the YAML file. Each reload builds a new gate, and all gates share one SDK client. */
function watchSettings(options: EdgeOptions, logger: Logger): Reloadable<GatedSettings> {
  const { configurationPath: path, authority, log, clock } = options;
  // Not `systemClock`: its timers would let the process exit while the SDK retries a last report.
  const shared = { ...(clock && { clock }), logger };
  return openLiveFile({
    path,
    log,
    build(text, previous, watchFile) {
      const settings = readSettings(text, (file) => resolve(dirname(path), file), watchFile);
      if (previous !== undefined && !isDeepStrictEqual(settings.client, previous.client)) {
        throw new ConfigurationFileError(
          "the set of tenants, cache_entries_max or subset_size has changed; restart the edge to apply this change",
        );
      }
      try {
        const sessions =
          previous?.sessions ??
          createSessionClient({
            ...shared,
            ...authority,
            ...settings.client,
            clientName: "coatcheck-edge",
          });
        const gate = new SessionGate(sessions, { ...shared, ...settings.gateOptions });
        for (const weakened of previous ? weakenedRules(previous, settings) : []) {
          log.warn(
            { path, ...weakened },
            "the reload weakens or removes a rule; if that is not intended, the file may have been read while it was being written, so replace it by a rename",
          );
        }
        return { ...settings, sessions, gate };
      } catch (error) {
        throw error instanceof InvalidArgumentError
          ? new ConfigurationFileError(error.message)
          : error;
      }
    },
  });
}

/**
 * Returns the SDK's logger, which keeps `rejectedCredentials` up to date. The SDK names the `options`
 * of credential files in a warning when it rejects them, and in a notice when it has loaded them.
 */
function loggerOf(log: Log, rejectedCredentials: Set<string>): Logger {
  function logAt(level: "info" | "warn"): Logger["info"] {
    return (message, fields = {}) => {
      const { options } = fields;
      if (typeof options === "string") {
        rejectedCredentials[level === "warn" ? "add" : "delete"](options);
      }
      log[level](
        Object.fromEntries(
          Object.entries(fields).map(([name, value]) => [name, toLogValue(value)]),
        ),
        message,
      );
    };
  }
  return { info: logAt("info"), warn: logAt("warn") };
}

function toLogValue(value: unknown): string | number | boolean {
  return typeof value === "number" || typeof value === "boolean" ? value : String(value);
}
