import {
  type AuditEntry,
  type ExportBatch,
  type ExportStep,
  encodeOffset,
} from "../../audit-trail.ts";

/**
 * The export state of one audit stream: the exported offset, the number of missed entries, and the
 * exporter that holds the claim.
 */
export class AuditExport {
  /** The offset up to which all entries were exported, or undefined if no export has ever run. */
  #exported: number | undefined;
  #missed = 0;
  #acknowledged = 0;
  #claim = { exporter: "", untilMs: 0 };

  /** The number of entries that were dropped before they were exported. */
  get missed(): number {
    return this.#missed;
  }

  /** True if an exporter has ever read the stream. */
  get hasRun(): boolean {
    return this.#exported !== undefined;
  }

  /** Counts a dropped entry as missed if an exporter has run or is expected, but lacks the entry. */
  recordDrop({ offset }: AuditEntry, isExpected: boolean): void {
    if ((this.hasRun || isExpected) && encodeOffset(offset) > (this.#exported ?? 0))
      this.#missed += 1;
  }

  /**
   * Acknowledges the batch in `written` and returns the next one. Returns undefined if there is
   * nothing to export or another exporter holds the claim. `read` must return the entries after an
   * offset, oldest first.
   */
  step(
    { exporter, claimMs, written }: ExportStep,
    nowMs: number,
    read: (after: number) => readonly AuditEntry[],
  ): ExportBatch | undefined {
    const offset = written?.offset === undefined ? 0 : encodeOffset(written.offset);
    this.#exported = Math.max(this.#exported ?? 0, offset);
    this.#acknowledged = Math.max(this.#acknowledged, written?.missed ?? 0);
    if (this.#claim.exporter !== exporter && nowMs < this.#claim.untilMs) {
      return undefined;
    }
    const entries = read(this.#exported);
    const missed = this.#missed - this.#acknowledged;
    const isEmpty = entries.length === 0 && missed === 0;
    this.#claim = { exporter, untilMs: isEmpty ? 0 : nowMs + claimMs };
    return isEmpty
      ? undefined
      : { entries, missed, mark: { offset: entries.at(-1)?.offset, missed: this.#missed } };
  }
}
