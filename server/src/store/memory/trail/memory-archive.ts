import type { ArchiveBatch, ArchiveStep } from "../../archive.js";
import type { SessionRecord } from "../../commands/session-record.js";

/** The ended sessions of one partition that wait to be written out. Its twin is lib/archive.lua. */
export class MemoryArchive {
  readonly #waiting = new Map<string, SessionRecord>();
  /** Undefined: nobody has ever asked, so there is no archive. */
  #waitingMax: number | undefined;
  #missed = 0;
  #claim = { exporter: "", untilMs: 0 };

  get size(): number {
    return this.#waiting.size;
  }

  /** Takes a session that has ended. */
  add(record: SessionRecord): void {
    if (this.#waitingMax === undefined) return;
    if (this.size >= this.#waitingMax) this.#missed += 1;
    else this.#waiting.set(record.sessionId, record);
  }

  /** Forgets what was written out, and hands out more. */
  step(
    { exporter, claimMs, limit, waitingMax, written }: ArchiveStep,
    nowMs: number,
  ): ArchiveBatch | undefined {
    for (const { sessionId } of written?.records ?? []) this.#waiting.delete(sessionId);
    const isHolder = this.#claim.exporter === exporter;
    if (!isHolder && nowMs < this.#claim.untilMs) return undefined;
    if (isHolder) this.#missed = Math.max(0, this.#missed - (written?.missed ?? 0));
    this.#waitingMax = waitingMax;
    const isNothing = this.size === 0 && this.#missed === 0;
    this.#claim = isNothing ? { exporter: "", untilMs: 0 } : { exporter, untilMs: nowMs + claimMs };
    if (isNothing) return undefined;
    return { records: [...this.#waiting.values()].slice(0, limit), missed: this.#missed };
  }
}
