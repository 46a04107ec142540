import { sleep, systemClock, type Timer, waitWithDeadline } from "../../../base/clock.ts";
import { type MissingProof, UnverifiedPrimaryError } from "./redis-error.ts";

/*
 * A primary that was cut off and replaced does not know it. Its replies are therefore trusted only
 * for a window after a probe that proved it current. The proof comes from its Redis replicas
 * (replica-proofs.ts) or from the voters (vote-proofs.ts).
 *
 * Probes use the same connection as the replies that they vouch for, because another connection may
 * lead to another primary.
 */

/** The share of a window that is used, because two clocks may differ in speed by 0.1 %. */
export const USABLE_WINDOW = 0.999;

/** The source of one proof. */
export interface Prober {
  /** The monotonic time until which the primary's replies are trusted. */
  readonly untilMs: number;
  /** The cause of an expired proof. */
  readonly missing: MissingProof;
  /** The time until the next routine probe, in ms. */
  readonly intervalMs: number;
  /** Sends one probe. `isRepeat` is true if a reply still waits after an earlier probe. */
  probe(isRepeat: boolean): Promise<void>;
}

/** How a connection proves that its primary is current. */
export interface ProofMethod {
  /** False if one proof covers all partitions. */
  readonly isPerPartition: boolean;
  /** The longest time that a reply waits for a proof, in ms. */
  readonly timeoutMs: number;
  /**
   * The pause between probes meanwhile, in ms. A probe fails without any I/O if the connection is
   * closed, so a loop without a pause would block the process.
   */
  readonly gapMs: number;
  readonly createProber: (partition: number) => Prober;
}

/** The proofs of one connection. */
export class PrimaryProofs {
  readonly #method: ProofMethod;
  readonly #proofs = new Map<number, Proof>();

  constructor(method: ProofMethod) {
    this.#method = method;
  }

  /** True if the partition has a valid proof, so a reply that arrives now can be trusted. */
  isProven(partition: number): boolean {
    return this.#proofs.get(this.#method.isPerPartition ? partition : 0)?.isValid === true;
  }

  /**
   * Renews the proof now. Rejects with `UnverifiedPrimaryError` if that fails, because the primary
   * may have been replaced.
   */
  async renew({ partition, attempt }: { partition: number; attempt: string }): Promise<void> {
    const method = this.#method;
    const index = method.isPerPartition ? partition : 0;
    const proof = this.#proofs.get(index) ?? new Proof(method.createProber(index), method.gapMs);
    this.#proofs.set(index, proof);
    const endsAtMs = systemClock.monotonicMs() + method.timeoutMs;
    await waitWithDeadline(endsAtMs, proof.renew(endsAtMs)).catch(ignore);
    if (!proof.isValid) throw new UnverifiedPrimaryError(attempt, proof.prober.missing);
  }

  /** Discards a partition's proof, because its connection may now lead to another Redis. */
  reset(partition: number): void {
    const index = this.#method.isPerPartition ? partition : 0;
    this.#proofs.get(index)?.stop();
    this.#proofs.delete(index);
  }
}

/** Schedules the probes of one proof. */
class Proof {
  readonly prober: Prober;
  readonly #gapMs: number;
  #renewing: Promise<void> | undefined;
  #timer: Timer | undefined;
  #hasStopped = false;

  constructor(prober: Prober, gapMs: number) {
    this.prober = prober;
    this.#gapMs = gapMs;
  }

  get isValid(): boolean {
    return !this.#hasStopped && systemClock.monotonicMs() <= this.prober.untilMs;
  }

  /** Probes until the proof is valid or the time is up. Concurrent callers share one attempt. */
  async renew(endsAtMs: number): Promise<void> {
    this.#renewing ??= this.#renewNow(endsAtMs).finally(() => {
      this.#renewing = undefined;
    });
    await this.#renewing;
  }

  stop(): void {
    this.#hasStopped = true;
    this.#timer?.cancel();
  }

  async #renewNow(endsAtMs: number): Promise<void> {
    for (let isRepeat = false; !this.#hasStopped; isRepeat = true) {
      await this.#probe(isRepeat);
      if (this.isValid || systemClock.monotonicMs() >= endsAtMs) return;
      if (isRepeat) await sleep(this.#gapMs);
    }
  }

  /** If a probe rejects, probing resumes when a reply finds the proof expired. */
  async #probe(isRepeat: boolean): Promise<void> {
    await this.prober.probe(isRepeat);
    this.#timer?.cancel();
    if (this.#hasStopped) return;
    this.#timer = systemClock.setTimer(this.prober.intervalMs, () => {
      this.#probe(false).catch(ignore);
    });
  }
}

function ignore(): void {
  // A failed probe does not extend the proof, so calls fail once it expires.
}
