import type { Clock } from "#client/base/clock.ts";
import type { AttemptListener } from "#client/transport/owner/peer.ts";
import { HandshakeQueue } from "#server/overload/queues/handshake-queue.ts";

/** The instance's CPU time for a handshake with mutual TLS, rounded up from the benchmark fleet/recovery. */
export const HANDSHAKE_MS = 6;
/** Node's default backlog, and Linux's default limit on that of today's instance. */
const BACKLOGS = { released: 511, current: 4_096 };
const ACCEPTS_PER_HANDSHAKE = 10;

/**
 * `stall`: the kernel accepts connections until its queue is full, and nothing is lost.
 * `silent proxy`: connections are accepted, and stay dead afterwards.
 * `partition`: packets are dropped, and open connections stay dead afterwards.
 * `restart`: open connections are closed, and new ones are refused.
 */
export type Fault = "stall" | "silent proxy" | "partition" | "restart";

/**
 * A released instance performs handshakes in the order of their arrival, and an abandoned one costs
 * as much as any other. A current one has the real `HandshakeQueue`. Calls cost nothing.
 */
export class SimulatedInstance {
  dials = 0;
  fault: Fault | undefined;
  /** Connections from before this time are dead. */
  lostAtMs = -1;
  readonly #clock: Clock;
  readonly #acceptQueue: (() => void)[] = [];
  readonly #waiting: (() => void)[] = [];
  readonly #backlog: number;
  readonly #handshakes: HandshakeQueue | undefined;
  #ranAtMs = 0;

  constructor(clock: Clock, version: keyof typeof BACKLOGS) {
    this.#backlog = BACKLOGS[version];
    if (version === "current") this.#handshakes = new HandshakeQueue(clock);
    this.#clock = clock;
    this.#work();
  }

  begin(fault: Fault): void {
    this.fault = fault;
    if (fault !== "stall") this.lostAtMs = this.#clock.monotonicMs();
  }

  afterFault(run: () => void): void {
    this.#waiting.push(run);
  }

  /** Opens a socket, and returns the function that destroys it. */
  dial({ onProgress, onFailure }: AttemptListener, onConnected: () => void): () => void {
    this.dials += 1;
    const handshake = {
      acceptedAtMs: 0,
      start: onConnected,
      close: onFailure.bind(undefined, "closed"),
    };
    let isDestroyed = false;
    const accept = (): void => {
      handshake.acceptedAtMs = this.#clock.monotonicMs();
      if (this.#handshakes === undefined) onConnected();
      else if (!isDestroyed) this.#handshakes.add(handshake);
    };
    const sendSyn = (retransmitMs: number): void => {
      if (this.fault === "restart") onFailure("refused");
      else if (this.fault === "partition" || this.#acceptQueue.length >= this.#backlog) {
        timer = this.#clock.setTimer(retransmitMs, sendSyn.bind(undefined, 2 * retransmitMs));
      } else {
        onProgress();
        if (this.fault !== "silent proxy") this.#acceptQueue.push(accept);
      }
    };
    let timer = this.#clock.setTimer(1, sendSyn.bind(undefined, 1_000));
    return () => {
      timer.cancel();
      isDestroyed = true;
      this.#handshakes?.remove(handshake);
    };
  }

  #work(): void {
    this.#clock.setTimer(HANDSHAKE_MS, this.#work.bind(this));
    if (this.fault !== undefined) return;
    for (const run of this.#waiting.splice(0)) run();
    this.#handshakes?.sample(this.#clock.monotonicMs() - this.#ranAtMs);
    this.#ranAtMs = this.#clock.monotonicMs();
    const accepted = this.#acceptQueue.splice(0, this.#handshakes ? ACCEPTS_PER_HANDSHAKE : 1);
    for (const accept of accepted) accept();
    this.#handshakes?.endTurn(this.#acceptQueue.length > 0);
  }
}
