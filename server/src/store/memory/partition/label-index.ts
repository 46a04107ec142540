import type { MemoryRecord } from "./memory-record.js";
import { SubjectIndex } from "./subject-index.js";

/** A partition's stored sessions by label digest. `lua/lib/label.lua` is the Redis equivalent. */
export class LabelIndex {
  readonly #indexes = new Map<string, SubjectIndex>();

  /** Returns the sessions that have a label, or undefined if there are none. */
  get(labelDigest: string): SubjectIndex | undefined {
    return this.#indexes.get(labelDigest);
  }

  /** Adds a session, if it has a label. */
  add({ labelDigest, sessionId, createdAtMs }: MemoryRecord): void {
    if (labelDigest === undefined) return;
    const index = this.get(labelDigest) ?? new SubjectIndex();
    index.add({ sessionId, createdAtMs, indexedFrom: 0 });
    this.#indexes.set(labelDigest, index);
  }

  /** Removes a session whose record is deleted. */
  remove({ labelDigest, sessionId, createdAtMs }: MemoryRecord): void {
    if (labelDigest === undefined) return;
    const index = this.get(labelDigest);
    index?.remove({ sessionId, createdAtMs, indexedFrom: 0 });
    if (index?.size === 0) this.#indexes.delete(labelDigest);
  }
}
