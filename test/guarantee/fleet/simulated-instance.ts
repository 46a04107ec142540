import type { Clock } from "#client/base/clock.js";
import type { AttemptListener } from "#client/transport/owner/peer.js";

/** The instance's CPU time for one handshake with mutual TLS, from the benchmark fleet/recovery. */
export const HANDSHAKE_MS = 5;
/** Node's default backlog. */
const ACCEPT_QUEUE_MAX = 511;

/**
 * `stall`: the kernel accepts connections until its queue is full, and nothing is lost.
 * `silent proxy`: connections are accepted, and stay dead afterwards.
 * `partition`: packets are dropped, and open connections stay dead afterwards.
 * `restart`: open connections are closed, and new ones are refused.
 */
export type Fault = "stall" | "silent proxy" | "partition" | "restart";

/**
 * An instance that does not defend itself, like a released one. It performs handshakes in the order
 * of their arrival, and an abandoned one costs as much as any other. Calls cost nothing.
 */
export class SimulatedInstance {
  dials = 0;
  fault: Fault | undefined;
  /** Connections from before this time are dead. */
  lostAtMs = -1;
  readonly #clock: Clock;
  readonly #acceptQueue: (() => void)[] = [];
  readonly #pings: (() => void)[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#work();
  }

  begin(fault: Fault): void {
    this.fault = fault;
    if (fault !== "stall") this.lostAtMs = this.#clock.monotonicMs();
  }

  ping(onPong: () => void): void {
    this.#pings.push(onPong);
  }

  /** Opens a socket, and returns the function that destroys it. */
  dial({ onProgress, onFailure }: AttemptListener, onConnected: () => void): () => void {
    this.dials += 1;
    const sendSyn = (retransmitMs: number): void => {
      if (this.fault === "restart") onFailure("refused");
      else if (this.fault === "partition" || this.#acceptQueue.length >= ACCEPT_QUEUE_MAX) {
        timer = this.#clock.setTimer(retransmitMs, sendSyn.bind(undefined, 2 * retransmitMs));
      } else {
        onProgress();
        if (this.fault !== "silent proxy") this.#acceptQueue.push(onConnected);
      }
    };
    let timer = this.#clock.setTimer(1, sendSyn.bind(undefined, 1_000));
    return () => {
      timer.cancel();
    };
  }

  #work(): void {
    this.#clock.setTimer(HANDSHAKE_MS, this.#work.bind(this));
    if (this.fault !== undefined) return;
    for (const onPong of this.#pings.splice(0)) onPong();
    this.#acceptQueue.shift()?.();
  }
}
