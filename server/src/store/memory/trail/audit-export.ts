import {
  type AuditEntry,
  type ExportBatch,
  type ExportStep,
  encodeOffset,
} from "../../audit-trail.js";

/** The export of one stream: how far it was written out, what was missed, and who has it. */
export class AuditExport {
  /** The place up to which all was written out; undefined: nobody has ever asked. */
  #exported: number | undefined;
  #missed = 0;
  #acknowledged = 0;
  #claim = { exporter: "", untilMs: 0 };

  /** The entries that went before they were written out. */
  get missed(): number {
    return this.#missed;
  }

  /** Notes an entry that goes. */
  forget({ place }: AuditEntry): void {
    if (this.#exported !== undefined && encodeOffset(place) > this.#exported) this.#missed += 1;
  }

  /** Takes a step; `read` reads entries after a place, oldest first. */
  step(
    { exporter, claimMs, written }: ExportStep,
    nowMs: number,
    read: (after: number) => readonly AuditEntry[],
  ): ExportBatch | undefined {
    const place = written?.place === undefined ? 0 : encodeOffset(written.place);
    this.#exported = Math.max(this.#exported ?? 0, place);
    this.#acknowledged = Math.max(this.#acknowledged, written?.missed ?? 0);
    if (this.#claim.exporter !== exporter && nowMs < this.#claim.untilMs) {
      return undefined;
    }
    const entries = read(this.#exported);
    const missed = this.#missed - this.#acknowledged;
    const isNothing = entries.length === 0 && missed === 0;
    this.#claim = { exporter, untilMs: isNothing ? 0 : nowMs + claimMs };
    return isNothing
      ? undefined
      : { entries, missed, mark: { place: entries.at(-1)?.place, missed: this.#missed } };
  }
}
