import { type Server, ServerCredentials } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import type { ListenAddress } from "../base/listen-address.js";
import { sleep } from "../base/sleep.js";
import { within } from "../base/within.js";
import type { AuthorityStats } from "../rpc/admin/admin-service.js";
import type { MetricsServer } from "../telemetry/metrics-server.js";
import type { OtlpExport } from "../telemetry/otlp-export.js";
import { bind } from "../transport/bind.js";
import { refuseExposure } from "../transport/exposure.js";
import { installListenerGuards } from "../transport/listener-guards.js";
import type { Authority, AuthorityOptions } from "./authority.js";
import {
  ANSWER_GRACE_MS,
  AUDIT_GRACE_MS,
  DRAIN_MS_MAX,
  DRAIN_RECONNECT_MS,
  EXPORT_GRACE_MS,
  START_GRACE_MS,
  STATUS_GRACE_MS,
} from "./fixed-limits.js";
import { listenerGuards, createGrpcServer } from "./grpc-server.js";
import { type AuthorityParts, buildParts } from "./parts.js";
import { exportTelemetry, serveMetrics } from "./serve-metrics.js";
import { readStats } from "./stats.js";

/*
 * Starts and stops the parts of an authority, in this order.
 *
 * Start: the store begins to connect, the hub begins to pull, and the server listens
 * whether or not anything answered: a replica without its Redis is alive, not ready, and
 * says UNAVAILABLE (S-47). Only a Redis that answers and is unsafely configured ends the start.
 *
 * Drain: first readiness, so that no new traffic is sent here; then watchers are asked to
 * reconnect, spread over a window, and ended by their own handlers with UNAVAILABLE,
 * because a stream that the transport ends says CANCELLED, which clients do not retry;
 * then unary calls finish; only then is anything forced.
 *
 * Close: the handlers end their streams with a status, the server stops, and last the
 * store.
 */

/** An authority from its start to its close. */
export class RunningAuthority implements Authority {
  port = 0;
  address = "";
  readonly #options: AuthorityOptions;
  readonly #parts: AuthorityParts;
  readonly #server: Server;
  #metrics: MetricsServer | undefined;
  #export: OtlpExport | undefined;
  #drained: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  constructor(options: AuthorityOptions) {
    this.#options = options;
    this.#parts = buildParts(options);
    this.#server = createGrpcServer(this.#parts, options);
  }

  get isReady(): boolean {
    return this.#parts.health.isReady;
  }

  get hasCallers(): boolean {
    return this.#parts.settings.current.callers !== undefined;
  }

  get metricsAddress(): string | undefined {
    return this.#metrics?.address;
  }

  reload(): void {
    this.#parts.settings.reload();
    this.#parts.certificates?.reload();
  }

  async deploymentId(): Promise<string> {
    return await this.#parts.deployment.read();
  }

  stats(): AuthorityStats {
    return readStats(this.#parts);
  }

  /** Starts everything and listens. Rejects where the address cannot be had, or the store not be used. */
  async start(listen: ListenAddress): Promise<void> {
    const { settings, guards, certificates, store, hub, health, log, auditFile } = this.#parts;
    refuseExposure({
      listen,
      storeKind: store.kind,
      hasTls: certificates !== undefined,
      hasCallers: this.hasCallers,
      dangerousPlaintext: this.#options.dangerousPlaintext === true,
    });
    // Before the guards start: they would take the time of loading for an overload.
    this.#export = await exportTelemetry(this.#parts, this.#options);
    settings.start();
    guards.start();
    certificates?.start();
    try {
      await store.start();
      hub.start();
      await hub.headsAfterNow(START_GRACE_MS);
      health.start();
      auditFile?.start();
      await this.#parts.archiveFile?.announce();
      this.#parts.archiveFile?.start();
      await this.#listen(listen);
      this.#metrics = await serveMetrics(this.#parts, this.#options);
    } catch (error) {
      await this.close();
      throw error;
    }
    log.info(
      { address: this.address, store: store.kind },
      "the authority is listening for gRPC calls",
    );
  }

  async drain(): Promise<void> {
    this.#drained ??= this.#drain();
    await this.#drained;
  }

  async close(): Promise<void> {
    this.#closed ??= this.#close();
    await this.#closed;
  }

  async #listen(address: ListenAddress): Promise<void> {
    const { certificates } = this.#parts;
    const credentials = certificates?.credentials ?? ServerCredentials.createInsecure();
    ({ address: this.address, port: this.port } = await bind(this.#server, address, credentials));
    installListenerGuards(this.#server, listenerGuards(this.#parts));
  }

  async #drain(): Promise<void> {
    const { health, watchers, guards, waits, log } = this.#parts;
    const deadline = systemClock.monotonicMs() + DRAIN_MS_MAX;
    log.info(
      { watchers: watchers.size, calls: guards.overload.inFlight },
      "shutting down: draining watch streams and calls in flight",
    );
    health.drain();
    const reconnectMs = this.#options.drainReconnectMs ?? DRAIN_RECONNECT_MS;
    await within(deadline, watchers.drain(reconnectMs));
    waits.end();
    const stopped = new Promise<void>((resolve) => {
      this.#server.tryShutdown(() => {
        resolve();
      });
    });
    // Streams of health checks and reflection have no end of their own.
    await within(deadline, Promise.race([stopped, this.#answered()]));
    await this.close();
    log.info({}, "shutdown complete");
  }

  /** Resolves when the last unary call has been answered, and the answer had time to leave. */
  async #answered(): Promise<void> {
    await this.#parts.guards.overload.idle();
    await sleep(ANSWER_GRACE_MS);
  }

  async #close(): Promise<void> {
    const { settings, guards, certificates, health, watchers, hub, store, auditFile } = this.#parts;
    settings.stop();
    guards.stop();
    certificates?.stop();
    health.drain();
    watchers.close();
    // The handlers end their streams with a status, which needs a moment to leave.
    await sleep(STATUS_GRACE_MS);
    this.#server.forceShutdown();
    hub.stop();
    await this.#metrics?.close();
    const writtenByMs = systemClock.monotonicMs() + AUDIT_GRACE_MS;
    for (const file of [auditFile, this.#parts.archiveFile]) {
      if (file !== undefined) await within(writtenByMs, file.stop());
    }
    if (this.#export !== undefined) {
      await within(systemClock.monotonicMs() + EXPORT_GRACE_MS, this.#export.stop());
    }
    await store.close();
  }
}
