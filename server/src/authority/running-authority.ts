import { type Server, ServerCredentials } from "@grpc/grpc-js";

import { systemClock } from "../base/clock.js";
import { startHealthListener } from "../base/health-listener.js";
import type { HttpListener } from "../base/http-listener.js";
import type { ListenAddress } from "../base/listen-address.js";
import { sleep } from "../base/sleep.js";
import { within } from "../base/within.js";
import { installListenerGuards } from "../overload/listener-guards.js";
import type { AuthorityStats } from "../rpc/admin/admin-service.js";
import type { MetricsServer } from "../telemetry/metrics-server.js";
import type { OtlpExport } from "../telemetry/otlp-export.js";
import { bind } from "../transport/bind.js";
import { refuseExposure } from "../transport/exposure.js";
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
 * Starts and stops the components of an authority instance in the right order.
 *
 * Start: the store begins to connect, the hub begins to read the revocation log, and then the
 * server listens, even if Redis has not responded. An instance without Redis is alive but not
 * ready, and its calls fail with UNAVAILABLE (S-47). An unsafely configured Redis aborts the start.
 *
 * The HTTP health listener opens first and closes last, so that a supervisor does not kill an
 * instance that is waiting for Redis or draining.
 *
 * Drain: the instance first reports that it is not ready, so that it gets no new traffic. It then
 * asks its watch streams to reconnect, spread over a period. Their handlers end them with
 * UNAVAILABLE, because a stream that the transport ends gets CANCELLED, which clients do not retry.
 * Connections then stop accepting calls. Validation streams retire only now, so that their clients
 * open the next stream elsewhere. They and unary calls can finish before connections are closed.
 *
 * Close: the handlers end their streams with a status, then the server stops, and then the store.
 */

/** Manages the lifecycle of an authority instance: start, drain and close. */
export class RunningAuthority implements Authority {
  port = 0;
  address = "";
  readonly #options: AuthorityOptions;
  readonly #parts: AuthorityParts;
  readonly #server: Server;
  #metrics: MetricsServer | undefined;
  #healthListener: HttpListener | undefined;
  #hasStarted = false;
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

  get healthAddress(): string | undefined {
    return this.#healthListener?.address;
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

  /**
   * Starts all components and listens. Rejects if binding the address or starting the store fails.
   */
  async start(listen: ListenAddress): Promise<void> {
    const { settings, guards, certificates, store, hub, health, log, auditFile } = this.#parts;
    refuseExposure({
      listen,
      storeKind: store.kind,
      hasTls: certificates !== undefined,
      hasCallers: this.hasCallers,
      dangerousPlaintext: this.#options.dangerousPlaintext === true,
    });
    // Loading OpenTelemetry blocks the event loop, which running guards would mistake for overload.
    this.#export = await exportTelemetry(this.#parts, this.#options);
    settings.start();
    guards.start();
    certificates?.start();
    try {
      await this.#serveHealth();
      await store.start();
      hub.start();
      await hub.headsAfterNow(START_GRACE_MS);
      health.start(() => {
        this.#parts.watchers.reportStoreLost();
      });
      auditFile?.start();
      await this.#parts.archiveFile?.announce();
      this.#parts.archiveFile?.start();
      await this.#listen(listen);
      this.#metrics = await serveMetrics(this.#parts, this.#options);
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#hasStarted = true;
    const { address, healthAddress } = this;
    log.info({ address, healthAddress, store: store.kind }, "listening");
  }

  async drain(): Promise<void> {
    this.#drained ??= this.#drain();
    await this.#drained;
  }

  async close(): Promise<void> {
    this.#closed ??= this.#close();
    await this.#closed;
  }

  async #serveHealth(): Promise<void> {
    const { healthListen } = this.#options;
    if (healthListen === undefined) return;
    this.#healthListener = await startHealthListener(
      healthListen,
      () => {
        if (this.#drained !== undefined || this.#closed !== undefined) return "draining";
        if (!this.#hasStarted) return "starting";
        return this.isReady ? undefined : "the store is unavailable";
      },
      "COATCHECK_HEALTH_LISTEN",
    );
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
    log.info({ watchers: watchers.size, calls: guards.overload.inFlight }, "draining");
    health.drain();
    const reconnectMs = this.#options.drainReconnectMs ?? DRAIN_RECONNECT_MS;
    await within(deadline, watchers.drain(reconnectMs));
    waits.end();
    const stopped = new Promise<void>((resolve) => {
      this.#server.tryShutdown(() => {
        resolve();
      });
    });
    // Health and reflection streams never end by themselves, so `stopped` may never resolve.
    await within(deadline, Promise.race([stopped, this.#answered()]));
    await this.close();
    log.info({}, "drained");
  }

  /** Resolves when the last validation stream or unary call has had time to send its response. */
  async #answered(): Promise<void> {
    await this.#parts.validationStreams.drain();
    const { backpressure, overload } = this.#parts.guards;
    while (backpressure.queue.size > 0) await sleep(ANSWER_GRACE_MS);
    await overload.idle();
    await sleep(ANSWER_GRACE_MS);
  }

  async #close(): Promise<void> {
    const { settings, guards, certificates, health, watchers, hub, store, auditFile } = this.#parts;
    settings.stop();
    guards.stop();
    certificates?.stop();
    health.drain();
    watchers.close();
    this.#parts.validationStreams.close();
    // Allow time to send the final status of each stream before the connections are closed.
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
    await this.#healthListener?.close();
  }
}
