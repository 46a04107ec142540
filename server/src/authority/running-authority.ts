import type { Server } from "@grpc/grpc-js";

import type { ListenAddress } from "../base/address.ts";
import { sleep, systemClock, waitWithDeadline } from "../base/clock.ts";
import { installListenerGuards } from "../overload/listener-guards.ts";
import type { AuthorityStats } from "../rpc/admin/admin-service.ts";
import { callerExpiryCheck } from "../rpc/auth/caller-expiry.ts";
import type { OtlpExport } from "../telemetry/otlp-export.ts";
import { bind, serverCredentials } from "../transport/bind.ts";
import { refuseExposure } from "../transport/exposure.ts";
import { startHealthListener } from "../transport/health-listener.ts";
import type { Listener } from "../transport/http-listener.ts";
import { listenersOf } from "../transport/internals/grpc-server.ts";
import type { Authority, AuthorityOptions, InternalOptions } from "./authority.ts";
import { type AuthorityContext, createAuthorityContext } from "./context.ts";
import {
  AUDIT_GRACE_MS,
  DRAIN_MS_MAX,
  DRAIN_RECONNECT_MS,
  EXPORT_GRACE_MS,
  RESPONSE_GRACE_MS,
  START_GRACE_MS,
  STATUS_GRACE_MS,
} from "./fixed-limits.ts";
import { createGrpcServer, listenerContext } from "./grpc-server.ts";
import { exportTelemetry, serveMetrics } from "./serve-metrics.ts";
import { readStats } from "./stats.ts";

/*
 * Starts and stops the components of an authority instance in the right order.
 *
 * Start: the store begins to connect, the hub begins to read the revocation log, and then the
 * server listens, even if Redis has not responded. An instance without Redis is alive but not
 * ready, and its calls fail with UNAVAILABLE (S-47). An unsafely configured Redis aborts the start,
 * or keeps the instance unready if it responds only later.
 *
 * The HTTP health listener opens first and closes last, so that a supervisor does not kill an
 * instance that is waiting for Redis or draining.
 *
 * Drain: the instance first reports that it is not ready, so that it gets no new traffic. It then
 * asks its watch streams to reconnect, spread over a period. Their handlers end them with
 * UNAVAILABLE, because a stream that the transport ends gets CANCELLED, which clients do not retry.
 * Connections then stop accepting calls. Item streams retire only now, so that their clients
 * open the next stream elsewhere. They and unary calls can finish before connections are closed.
 *
 * Close: the handlers end their streams with a status, then the server stops, and then the store.
 */

/** Manages the lifecycle of an authority instance: start, drain and close. */
export class RunningAuthority implements Authority {
  port = 0;
  address = "";
  readonly #options: AuthorityOptions;
  readonly #context: AuthorityContext;
  readonly #server: Server;
  #metrics: Listener | undefined;
  #healthListener: Listener | undefined;
  #hasStarted = false;
  #export: OtlpExport | undefined;
  #drained: Promise<void> | undefined;
  #closed: Promise<void> | undefined;

  constructor(options: InternalOptions) {
    this.#options = options;
    this.#context = createAuthorityContext(options);
    this.#server = createGrpcServer(this.#context, options);
  }

  get isReady(): boolean {
    return this.#context.health.isReady;
  }

  get hasCallers(): boolean {
    return this.#context.settings.current.callers !== undefined;
  }

  /** The store's window, or undefined if that depends on a Redis that is unreachable. */
  get stalePrimaryWindowMs(): number | undefined {
    const { store } = this.#context;
    const windowMs = store.stalePrimaryWindowMs();
    return windowMs < Infinity || store.health().isConnected ? windowMs : undefined;
  }

  get metricsAddress(): string | undefined {
    return this.#metrics?.address;
  }

  get healthAddress(): string | undefined {
    return this.#healthListener?.address;
  }

  reload(): void {
    this.#context.settings.reload();
    this.#context.certificates?.reload();
  }

  async deploymentId(): Promise<string> {
    return await this.#context.deployment.read();
  }

  stats(): AuthorityStats {
    return readStats(this.#context);
  }

  /**
   * Starts all components and listens. Rejects if binding the address or starting the store fails.
   */
  async start(listen: ListenAddress): Promise<void> {
    const { settings, overloadControl, certificates, store, hub, health, log, auditFile } =
      this.#context;
    refuseExposure({
      listen,
      storeKind: store.kind,
      hasTls: certificates !== undefined,
      hasCallers: this.hasCallers,
      dangerousPlaintext: this.#options.dangerousPlaintext === true,
    });
    // Loading OpenTelemetry blocks the event loop, which running guards would mistake for overload.
    this.#export = await exportTelemetry(this.#context, this.#options);
    settings.start();
    overloadControl.start();
    certificates?.start();
    try {
      await this.#serveHealth();
      await store.start();
      hub.start();
      await hub.pullHeads(START_GRACE_MS);
      health.start(() => {
        this.#context.watchers.reportStoreLost();
      });
      auditFile?.start();
      await this.#context.archiveFile?.register();
      this.#context.archiveFile?.start();
      await this.#listen(listen);
      this.#metrics = await serveMetrics(this.#context, this.#options);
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
        if (this.isReady) return undefined;
        return this.#context.health.hasLatePartitions ? "the store is unavailable" : "starting";
      },
      "COATCHECK_HEALTH_LISTEN",
    );
  }

  async #listen(address: ListenAddress): Promise<void> {
    const { certificates, settings, clock } = this.#context;
    const credentials = serverCredentials(certificates);
    ({ address: this.address, port: this.port } = await bind(this.#server, address, credentials));
    installListenerGuards(this.#server, listenerContext(this.#context));
    if (certificates?.isMutual === true) {
      const check = callerExpiryCheck(certificates, () => settings.current.callers, clock);
      for (const listener of listenersOf(this.#server)) listener.on("secureConnection", check);
    }
  }

  async #drain(): Promise<void> {
    const { health, watchers, overloadControl, propagation, log } = this.#context;
    const deadline = systemClock.monotonicMs() + DRAIN_MS_MAX;
    log.info({ watchers: watchers.size, calls: overloadControl.shedder.inFlight }, "draining");
    health.drain();
    const reconnectMs = this.#options.drainReconnectMs ?? DRAIN_RECONNECT_MS;
    await waitWithDeadline(deadline, watchers.drain(reconnectMs));
    propagation.end();
    const stopped = new Promise<void>((resolve) => {
      this.#server.tryShutdown(() => {
        resolve();
      });
    });
    // Health and reflection streams never end by themselves, so `stopped` may never resolve.
    await waitWithDeadline(deadline, Promise.race([stopped, this.#waitForResponses()]));
    await this.close();
    log.info({}, "drained");
  }

  /** Resolves when the last item stream or unary call has had time to send its response. */
  async #waitForResponses(): Promise<void> {
    await this.#context.itemStreams.drain();
    const { backpressure, shedder } = this.#context.overloadControl;
    while (backpressure.hasWaitingCalls) await sleep(RESPONSE_GRACE_MS);
    await shedder.idle();
    await sleep(RESPONSE_GRACE_MS);
  }

  async #close(): Promise<void> {
    const { settings, overloadControl, certificates, health, watchers, hub, store, auditFile } =
      this.#context;
    settings.stop();
    overloadControl.stop();
    certificates?.stop();
    health.drain();
    watchers.close();
    this.#context.itemStreams.close();
    // Allow time to send the final status of each stream before the connections are closed.
    await sleep(STATUS_GRACE_MS);
    this.#server.forceShutdown();
    hub.stop();
    await this.#metrics?.close();
    const writtenByMs = systemClock.monotonicMs() + AUDIT_GRACE_MS;
    for (const file of [auditFile, this.#context.archiveFile]) {
      if (file !== undefined) await waitWithDeadline(writtenByMs, file.stop());
    }
    if (this.#export !== undefined) {
      await waitWithDeadline(systemClock.monotonicMs() + EXPORT_GRACE_MS, this.#export.stop());
    }
    await store.close();
    await this.#healthListener?.close();
  }
}
