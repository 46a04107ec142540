import { EventEmitter } from "node:events";

import type { Clock } from "#server/base/clock.ts";
import type { Caller } from "#server/configuration/callers/caller.ts";
import { SyncClientRegistry } from "#server/revocations/sync/sync-client-registry.ts";
import { ItemStreamRegistry } from "#server/rpc/pipeline/item-stream-registry.ts";
import type { ItemStream, ItemStreamCall } from "#server/rpc/pipeline/item-stream.ts";
import type { StreamContext } from "#server/rpc/pipeline/stream-items.ts";
import type { RevocationContext } from "#server/rpc/revocation/revocation-context.ts";
import { createRevocationService } from "#server/rpc/revocation/revocation-service.ts";
import { parseSync, serveSync } from "#server/rpc/revocation/sync-revocations.ts";
import { toWireTimes } from "#server/rpc/wire/event-codec.ts";
import {
  RevocationServiceService,
  type SyncRevocationsRequest,
  SyncRevocationsResponse,
} from "@coatcheck/proto";
import { Metadata } from "@grpc/grpc-js";

type Dependencies = Pick<RevocationContext, "hub" | "clock" | "incidents" | "maxStalenessMs">;

/** Flushes on the manual clock, which would otherwise move on before the end of the turn. */
class ManualRegistry extends ItemStreamRegistry {
  constructor(clock: Clock) {
    super({ clock, limits: { connectionsMax: 0, connectionsPerCallerMax: 0 } });
  }

  override scheduleFlush(stream: ItemStream): void {
    this.clock.setTimer(0, () => {
      stream.flush();
    });
  }
}

/** The authority's end of a Sync stream. It emits `response` for each message, and then `status`. */
export class ServedCall extends EventEmitter {
  cancelled = false;
  /** Read by the authority. */
  readonly metadata = new Metadata();

  constructor() {
    super();
    this.on("error", () => this.emit("status"));
  }

  /** Called by the authority. */
  getPath(): string {
    return RevocationServiceService.streamSyncs.path;
  }

  /** Called by the authority. */
  getPeer(): string {
    return "10.0.0.2:50000";
  }

  /** Called by the authority. */
  write(message: Buffer, onWritten: () => void): void {
    this.emit("response", message);
    onWritten();
  }

  /** Called by the authority. */
  end(): void {
    this.emit("status");
  }

  cancel(): void {
    this.cancelled = true;
    this.emit("cancelled");
  }
}

/** The authority's real handlers of StreamSyncs and SyncRevocations, without gRPC. */
export class SyncService {
  deploymentId = "deployment";
  headerLifetimeMs = Infinity;
  /** If true, the queue that validations wait in starts nothing. */
  isQueueFull = false;
  readonly #context: RevocationContext;
  readonly #reloadListeners: (() => void)[] = [];
  #caller = callerOf(["acme"]);
  #streams: ItemStreamRegistry;

  constructor(dependencies: Dependencies) {
    this.#context = {
      ...dependencies,
      counters: { syncs: 0, staleAccepts: 0 },
      delegationSigner: { keysFor: (): string[] => [] },
      signedSessionKeyring: { grant: () => toWireTimes([0]) },
      headerLifetimeMs: () => this.headerLifetimeMs,
      syncClients: new SyncClientRegistry(dependencies.clock, () => false),
      deploymentId: async () => await Promise.resolve(this.deploymentId),
    } as RevocationContext;
    this.#streams = new ManualRegistry(dependencies.clock);
  }

  /** Reloads the configuration, in which the caller may now access these tenants. */
  allow(tenants: readonly string[]): void {
    this.#caller = callerOf(tenants);
    for (const listener of this.#reloadListeners) listener();
  }

  open(): ServedCall {
    const call = new ServedCall();
    const { streamSyncs } = createRevocationService(this.#context, this.#streamContext());
    streamSyncs(call as unknown as ItemStreamCall);
    return call;
  }

  async unary(request: SyncRevocationsRequest, leftMs: number): Promise<SyncRevocationsResponse> {
    const sync = await parseSync(this.#context, request, { caller: this.#caller });
    const bytes = await serveSync(
      this.#context,
      { sync, request },
      { leftMs: () => leftMs, leave: ignore },
    );
    return SyncRevocationsResponse.decode(bytes);
  }

  /** Drains the open streams. Later ones are accepted, as if by another instance. */
  async drain(): Promise<void> {
    const streams = this.#streams;
    this.#streams = new ManualRegistry(streams.clock);
    await streams.drain();
  }

  #streamContext(): StreamContext {
    const caller = (): Caller => this.#caller;
    const pipeline = {
      clock: this.#context.clock,
      log: { debug: ignore, error: ignore },
      meter: { finished: ignore },
      deniedCalls: { recordCall: ignore, recordItem: ignore },
      admission: { authorizeCall: caller, identifyCaller: caller, acquireCapacity: () => 0 },
      reauthorizer: {
        run: async (onReload: () => void, untilEnd: () => Promise<void>) => {
          this.#reloadListeners.push(onReload);
          await untilEnd();
        },
      },
    };
    const backpressure = {
      queue: { tryStart: () => !this.isQueueFull, add: ignore },
      budget: { markActive: ignore, slotsOf: () => 1 },
    };
    return { pipeline, backpressure, streams: this.#streams } as unknown as StreamContext;
  }
}

function callerOf(tenants: readonly string[]): Caller {
  return { name: "service", roles: new Set(["validator"]), tenants: new Set(tenants) };
}

function ignore(): undefined {
  return undefined;
}
