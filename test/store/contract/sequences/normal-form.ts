/** The shape of a revision. Each store chooses its own generation numbers. */
interface RevisionLike {
  readonly partition: number;
  readonly generation: number;
  readonly sequence: number;
}

/**
 * Normalizes a store's results so that they can be compared with another store's. Generations are
 * renumbered in order of first appearance, buffers become hex strings, and undefined fields are
 * removed. So is an event's `unmatched`, because only the Redis store replays events.
 */
export class NormalForm {
  readonly #generations = new Map<number, number>();

  of(value: unknown): unknown {
    if (Buffer.isBuffer(value)) return value.toString("hex");
    if (Array.isArray(value)) return value.map((each) => this.of(each));
    if (typeof value !== "object" || value === null) return value;
    if (isRevision(value)) return `${value.partition}/${this.#ordinal(value)}/${value.sequence}`;
    const known = Object.entries(value).filter(
      ([name, each]) => each !== undefined && name !== "unmatched",
    );
    return Object.fromEntries(known.map(([name, each]) => [name, this.of(each)]));
  }

  #ordinal({ generation }: RevisionLike): number {
    const known = this.#generations.get(generation) ?? this.#generations.size;
    this.#generations.set(generation, known);
    return known;
  }
}

function isRevision(value: object): value is RevisionLike {
  return "generation" in value && "sequence" in value && "partition" in value;
}
