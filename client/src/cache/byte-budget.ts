/** A collection whose size counts towards a budget. */
export interface BudgetShare {
  readonly bytes: number;
  evictOldest(): void;
}

/**
 * Bounds the total size of several collections (`cacheBytesMax`). Each may use what the others leave,
 * and the largest gives way, so that none starves.
 */
export class ByteBudget {
  readonly bytesMax: number;
  readonly #shares: BudgetShare[] = [];

  constructor(bytesMax = Infinity) {
    this.bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#shares.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  add(share: BudgetShare): void {
    this.#shares.push(share);
  }

  /** Call this after a share has grown. */
  enforce(): void {
    while (this.bytes > this.bytesMax)
      this.#shares.reduce((one, other) => (other.bytes > one.bytes ? other : one)).evictOldest();
  }
}
