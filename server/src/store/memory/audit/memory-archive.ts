import type { ArchiveBatch, ArchiveStep } from "../../archive.ts";
import type { SessionRecord } from "../../commands/session-record.ts";
import { routineShare } from "../../memory-order.ts";

/**
 * The ended sessions of one partition that are waiting to be written to the archive.
 * `lua/lib/archive.lua` is the Redis equivalent.
 */
export class MemoryArchive {
  readonly #waiting = new Map<string, SessionRecord>();
  /**
   * The capacity of the queue. It is undefined, and nothing is queued, until an exporter has run.
   */
  #waitingMax: number | undefined;
  #missed = 0;
  #claim = { exporter: "", untilMs: 0 };

  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Queues an ended session if the archive is enabled. If the queue is full, counts the session as
   * missed.
   */
  add(record: SessionRecord, isAnonymous: boolean): void {
    if (this.#waitingMax === undefined) return;
    if (this.size >= (isAnonymous ? routineShare(this.#waitingMax) : this.#waitingMax))
      this.#missed += 1;
    else this.#waiting.set(record.sessionId, record);
  }

  /** Runs `work` without queuing the sessions that it ends. */
  withoutArchiving(work: () => void): void {
    const waitingMax = this.#waitingMax;
    this.#waitingMax = undefined;
    work();
    this.#waitingMax = waitingMax;
  }

  /** Returns the queued sessions whose data contains `bytes`. */
  find(bytes: Buffer): SessionRecord[] {
    return [...this.#waiting.values()].filter(({ data }) => data.includes(bytes));
  }

  /** Takes a session out of the queue. */
  remove(sessionId: string): void {
    this.#waiting.delete(sessionId);
  }

  /**
   * Removes the sessions that the exporter has written, and returns the next batch. Returns
   * undefined if there is nothing to export or another exporter holds the claim.
   */
  step(
    { exporter, claimMs, limit, waitingMax, written }: ArchiveStep,
    nowMs: number,
  ): ArchiveBatch | undefined {
    for (const { sessionId } of written?.records ?? []) this.#waiting.delete(sessionId);
    const isHolder = this.#claim.exporter === exporter;
    if (!isHolder && nowMs < this.#claim.untilMs) return undefined;
    if (isHolder) this.#missed = Math.max(0, this.#missed - (written?.missed ?? 0));
    this.#waitingMax = waitingMax;
    const isEmpty = this.size === 0 && this.#missed === 0;
    this.#claim = isEmpty ? { exporter: "", untilMs: 0 } : { exporter, untilMs: nowMs + claimMs };
    if (isEmpty) return undefined;
    return { records: [...this.#waiting.values()].slice(0, limit), missed: this.#missed };
  }
}
