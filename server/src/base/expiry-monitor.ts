import type { Socket } from "node:net";

import { type Chain, expiryWarning } from "./certificate-expiry.ts";
import type { Clock, Timer } from "./clock.ts";
import type { Log } from "./log.ts";

/** The interval between checks, in ms. A certificate for one hour gets two in its last third. */
const CHECK_MS = 600_000;

/** The time after which a warning is repeated, in ms. */
const REPEAT_MS = 86_400_000;

/** The handshake of a connection to a server. */
export interface Handshake {
  readonly chain: Chain;
  readonly socket: Socket;
  /** Performs another handshake with the same server. */
  readonly repeat: () => Promise<void>;
}

/** Logs the certificates that expire soon, once a day for each source. */
export class ExpiryMonitor {
  readonly #log: Log;
  readonly #clock: Clock;
  readonly #loggedAtMs = new Map<string, number>();
  readonly #open = new Set<Handshake>();
  #timer: Timer | undefined;

  constructor(log: Log, clock: Clock) {
    this.#log = log;
    this.#clock = clock;
  }

  /** Checks the loaded files and the open connections, now and periodically. */
  start(files: () => readonly Chain[]): void {
    this.#timer = this.#clock.setTimer(CHECK_MS, this.start.bind(this, files));
    for (const [key, atMs] of this.#loggedAtMs) {
      if (this.#clock.monotonicMs() - atMs >= REPEAT_MS) this.#loggedAtMs.delete(key);
    }
    for (const chain of files()) this.check(chain);
    // Redis can load a certificate and keep its connections, so only a new handshake can warn.
    const due = [...this.#open].filter(({ chain }) => expiryWarning(chain, this.#clock.wallMs()));
    for (const [, { repeat }] of new Map(due.map((each) => [each.chain.source, each]))) {
      repeat().catch(() => undefined);
    }
  }

  stop(): void {
    this.#timer?.cancel();
  }

  /** Logs a warning if one is due. `peer` is the address of a caller. */
  check(chain: Chain, peer?: string): void {
    const warning = expiryWarning(chain, this.#clock.wallMs());
    const key = `${chain.source} ${warning?.hasExpired}`;
    if (warning === undefined || this.#loggedAtMs.has(key)) return;
    this.#loggedAtMs.set(key, this.#clock.monotonicMs());
    const { expiresAt, message } = warning;
    this.#log.warn({ certificate: chain.source, expiresAt, peer }, message);
  }

  /** Checks a server's certificate now, and for as long as the connection is open. */
  readonly onHandshake = (handshake: Handshake): void => {
    this.check(handshake.chain);
    this.#open.add(handshake);
    handshake.socket.once("close", () => this.#open.delete(handshake));
  };
}
