/**
 * Moves a channel away from authority instances that have lost the store (P-118).
 *
 * A failed call only raises the suspicion, because one unavailable partition causes the same error
 * on every instance. A health check on the channel decides. If it finds a failing instance, the
 * ejector dials a single connection, which replaces the channel if it passes the same check. It
 * dials a healthy address if the check found one. Otherwise it dials the target again, in case a
 * load balancer picks another instance, or an address outside the client's subset has the store.
 * Calls therefore never go to an unchecked connection.
 *
 * An HTTP/2 proxy picks the instance for each call, so a new connection would change nothing. If
 * such a proxy has both failing and healthy instances, calls are retried until one is served.
 *
 * Later the ejector dials all addresses again, and returns to round-robin once none is failing.
 *
 * If no instance is healthy, the channel stays as it is. Its calls then report the real reason, and
 * succeed as soon as the store is back.
 */
import { connectivityState } from "@grpc/grpc-js";

import { type Clock, sleep, type Timer } from "../base/clock.js";
import type { Randomness } from "../base/random.js";
import { inBackground } from "../tracing/background.js";
import type { DialBudget } from "./owner/dial-budget.js";
import type { RedialingChannel } from "./redialing-channel.js";
import type { ScheduledChannel } from "./scheduled-channel.js";
import { type ProbeClient, probeInstances, type InstanceSurvey } from "./store-probe.js";

/** The pause after a search, in ms, by its outcome. Failures during the pause start no search. */
const PAUSE_MS = { stayed: 400, moved: 1_000, mixed: 1_000, unreachable: 4_000 } as const;
type Outcome = keyof typeof PAUSE_MS;

/** The maximum number of dials in one search. */
const DIALS_MAX = 10;
/** The random delay before a dial grows by this step with each dial, in ms. */
const DIAL_STEP_MS = 15;

const RESTORE_MIN_MS = 4_000;
const RESTORE_MAX_MS = 30_000;
/** The time for all addresses to complete their handshakes before they are probed, in ms. */
const HANDSHAKES_MS = 1_000;

interface EjectorOptions {
  readonly channel: RedialingChannel<ProbeClient>;
  readonly clientOf: (channel: ScheduledChannel) => ProbeClient;
  readonly clock: Clock;
  readonly randomness: Randomness;
  readonly dials: DialBudget;
  /** The tokens of `dials` that this channel must leave to Syncs and revocations. */
  readonly reserved: number;
  /** Opens a channel with new connections to all addresses of the target. */
  readonly openAll: () => ScheduledChannel;
  /** Opens a channel with one new connection, to `address` or else to the target. */
  readonly openOne: (address: string | undefined) => ScheduledChannel;
  /** True if the channel has only some of the target's addresses. */
  readonly isSubset: boolean;
  /** Called after the channel was replaced. */
  readonly onMoved?: (() => void) | undefined;
}

/** Keeps one channel away from failing instances. The comment at the top has the rules. */
export class Ejector {
  readonly #options: EjectorOptions;
  readonly #candidates = new Set<ScheduledChannel>();
  /** The client of the single connection that last replaced the channel. */
  #singleConnection: ProbeClient | undefined;
  #search: Promise<void> | undefined;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #lastOutcome: Outcome = "stayed";
  #restoreTimer: Timer | undefined;
  #isClosed = false;

  constructor(options: EjectorOptions) {
    this.#options = options;
  }

  /**
   * True shortly after the channel has left a failing instance, whose errors may still arrive.
   *
   * @public Called through the `Ejection` interface.
   */
  get hasJustMoved(): boolean {
    return this.#isPausedAfter("moved");
  }

  /**
   * True shortly after a check has found both failing and healthy instances behind a proxy.
   *
   * @public Called through the `Ejection` interface.
   */
  get isMixed(): boolean {
    return this.#isPausedAfter("mixed");
  }

  /**
   * Reports a sign that an instance on the channel has lost the store. Returns the search for a
   * healthy instance if one is running, which never rejects.
   *
   * @public Called through the `Ejection` interface.
   */
  suspect(): Promise<void> | undefined {
    const { clock } = this.#options;
    if (this.#isClosed || clock.monotonicMs() < this.#pausedUntilMs) return undefined;
    this.#search ??= inBackground(() => this.#findHealthy())
      .catch((): Outcome => "unreachable")
      .then((outcome) => {
        this.#pausedUntilMs = clock.monotonicMs() + PAUSE_MS[outcome];
        this.#lastOutcome = outcome;
        this.#search = undefined;
      });
    return this.#search;
  }

  /**
   * Stops searching, and closes the connections that are being probed.
   *
   * @public Called through an interface in routes.ts.
   */
  close(): void {
    this.#isClosed = true;
    this.#restoreTimer?.cancel();
    for (const candidate of this.#candidates) candidate.close();
  }

  #isPausedAfter(outcome: Outcome): boolean {
    return this.#lastOutcome === outcome && this.#options.clock.monotonicMs() < this.#pausedUntilMs;
  }

  async #findHealthy(): Promise<Outcome> {
    const { channel, clock, randomness, dials, reserved, openOne, isSubset } = this.#options;
    const failing = new Set<string>();
    for (let dial = 1; dial <= DIALS_MAX; dial += 1) {
      const current = await probeInstances(channel.client, clock);
      if (current.failing.length === 0) return "stayed";
      if (current.isProxied) return current.healthy.length > 0 ? "mixed" : "stayed";
      if (channel.client === this.#singleConnection) {
        // The instances that were ejected earlier may have recovered.
        this.#reopenAll();
        continue;
      }
      // A subset counts as one instance, because its failure says little about the other addresses.
      const counted = isSubset
        ? current.failing.slice(0, failing.size === 0 ? 1 : 0)
        : current.failing;
      for (const instance of counted) failing.add(instance);
      const address = current.healthy[Math.floor(randomness.fraction() * current.healthy.length)];
      if (address === undefined && !dials.take(failing.size, reserved)) return "stayed";
      await sleep(clock, randomness.fraction() * DIAL_STEP_MS * dial);
      const candidate = this.#openCandidate(() => openOne(address));
      const hasMoved = await this.#adoptIf(candidate, (survey) => {
        for (const instance of survey.failing) failing.add(instance);
        return survey.healthy.length > 0 && survey.failing.length === 0;
      });
      if (hasMoved) {
        this.#singleConnection = channel.client;
        dials.refill();
        this.#restoreAfter(RESTORE_MIN_MS);
        this.#restoreOnDisconnect(candidate);
        return "moved";
      }
      // A healthy address that rejects one new connection will reject the next one too.
      if (address !== undefined && dial > 1) return "unreachable";
    }
    return "stayed";
  }

  #restoreAfter(delayMs: number): void {
    const { channel, clock, randomness } = this.#options;
    this.#restoreTimer?.cancel();
    this.#restoreTimer = clock.setTimer(delayMs * (0.5 + randomness.fraction() / 2), () => {
      const retryIfEjecting = (): void => {
        if (this.#isClosed || channel.client !== this.#singleConnection) return;
        this.#restoreAfter(Math.min(RESTORE_MAX_MS, 2 * delayMs));
      };
      this.#restore().then(retryIfEjecting, retryIfEjecting);
    });
  }

  async #restore(): Promise<void> {
    const candidate = this.#openCandidate(this.#options.openAll);
    candidate.getConnectivityState(true);
    await sleep(this.#options.clock, HANDSHAKES_MS);
    await this.#adoptIf(candidate, ({ failing }) => failing.length === 0);
  }

  /** Returns to all addresses if the single connection closes, because its address may be gone. */
  #restoreOnDisconnect(single: ScheduledChannel): void {
    single.watchConnectivityState(connectivityState.READY, Number.POSITIVE_INFINITY, () => {
      if (single.is(connectivityState.SHUTDOWN)) return;
      this.#pausedUntilMs = Number.NEGATIVE_INFINITY;
      this.#reopenAll();
    });
  }

  #reopenAll(): void {
    this.#restoreTimer?.cancel();
    this.#options.channel.replace();
    this.#options.onMoved?.();
  }

  /** Opens a candidate channel. Throws after `close`, which ends the search. */
  #openCandidate(open: () => ScheduledChannel): ScheduledChannel {
    if (this.#isClosed) throw new Error("The transport is closed");
    const candidate = open();
    this.#candidates.add(candidate);
    return candidate;
  }

  /** Probes a candidate. It replaces the channel if `accept` returns true, and is closed if not. */
  async #adoptIf(
    candidate: ScheduledChannel,
    accept: (survey: InstanceSurvey) => boolean,
  ): Promise<boolean> {
    const { channel, clientOf, clock, onMoved } = this.#options;
    let isAdopted = false;
    try {
      isAdopted =
        accept(await probeInstances(clientOf(candidate), clock)) && channel.adopt(candidate);
    } finally {
      this.#candidates.delete(candidate);
      if (!isAdopted) candidate.close();
    }
    if (isAdopted) onMoved?.();
    return isAdopted;
  }
}
