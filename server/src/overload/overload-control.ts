import { type Clock, systemClock } from "../base/clock.ts";
import { ConnectionClaims } from "./limits/connection-claims.ts";
import { type ConnectionLimits, Connections } from "./limits/connections.ts";
import { HeldBytes, type HeldBytesLimits } from "./limits/held-bytes.ts";
import { MetadataLimit } from "./limits/metadata-limit.ts";
import { PeerStreamLimit } from "./limits/peer-stream-limit.ts";
import { type RateLimitSettings, RateLimits } from "./limits/rate-limits.ts";
import { Backpressure, type BackpressureLimits } from "./queues/backpressure.ts";
import { HandshakeQueue } from "./queues/handshake-queue.ts";
import { EventLoopDelay, SustainedDelay } from "./shedding/event-loop-delay.ts";
import { LoadShedder, type SheddingLimits } from "./shedding/load-shedder.ts";

interface OverloadLimits
  extends BackpressureLimits, SheddingLimits, RateLimitSettings, ConnectionLimits, HeldBytesLimits {
  readonly metadataBytesMax: number;
  /** The maximum number of streams per caller and address, or 0 for no limit. */
  readonly streamsPerPeerMax: number;
}

/** Holds the limiters that protect the process from a single caller and from the total load. */
export class OverloadControl {
  readonly backpressure: Backpressure;
  readonly shedder: LoadShedder;
  readonly rates: RateLimits;
  readonly streams: PeerStreamLimit;
  readonly metadata: MetadataLimit;
  readonly connections: Connections;
  readonly handshakes = new HandshakeQueue(systemClock);
  readonly claims: ConnectionClaims;
  /** Tracks the memory of requests and responses in transit. */
  readonly heldBytes: HeldBytes;
  readonly #delay: EventLoopDelay;
  readonly #storeWait = new SustainedDelay();

  /**
   * `clock` times calls, whereas delays are always measured with the system clock. `storeWaitMs`
   * returns the store's lowest recent response time.
   */
  constructor(limits: OverloadLimits, clock: Clock, storeWaitMs: () => number) {
    this.backpressure = new Backpressure(limits, systemClock);
    this.#delay = new EventLoopDelay(systemClock, (eventLoopMs) => {
      const storeMs = storeWaitMs();
      this.#storeWait.add(storeMs);
      this.backpressure.sample({ eventLoopMs, storeMs });
      this.handshakes.sample(eventLoopMs);
      this.shedder.update();
    });
    this.shedder = new LoadShedder(limits, {
      delayMs: () => this.#delay.sustainedMs,
      storeWaitMs: () => this.#storeWait.minMs,
    });
    this.rates = new RateLimits(limits);
    this.streams = new PeerStreamLimit(limits.streamsPerPeerMax);
    this.metadata = new MetadataLimit(limits.metadataBytesMax);
    this.connections = new Connections(limits);
    this.claims = new ConnectionClaims(this.connections, limits.connectionsPerCallerMax);
    this.heldBytes = new HeldBytes(limits, clock);
  }

  /** The number of rejections per limit, keyed by the limit's name in the configuration file. */
  get refusals(): ReadonlyMap<string, number> {
    return new Map([
      ...this.rates.refusals,
      ["calls_per_caller_max", this.shedder.counters.callerBusy],
      ["streams_per_peer_max", this.streams.refused],
      ["metadata_bytes_max", this.metadata.refused],
      ...Object.entries(this.connections.closed),
      ...Object.entries(this.heldBytes.dropped),
    ]);
  }

  /** Starts sampling the event loop delay. */
  start(): void {
    this.#delay.start();
  }

  /** Stops all timers. */
  stop(): void {
    this.#delay.stop();
    this.heldBytes.stop();
  }
}
