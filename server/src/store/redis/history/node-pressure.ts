import { ROOM_FOR_ANONYMOUS, ROOM_FOR_HISTORY } from "../../memory-order.js";
import { dataBytes, type NodeMemory, ownBytes, totalsOf } from "./memory-usage.js";

const LASTING_MS = 60_000;

/** A rise by this share of `maxmemory` must last a minute of its own. */
const SPIKE = 0.05;

/** Coatcheck's data is only sampled, and may have grown by this multiple of the estimate. */
const ESTIMATE_MARGIN = 1.5;

/** Distinguishes lasting memory pressure on one Redis node from a passing spike. */
export class NodePressure {
  /** The size of the data, at most once a second, from the last reading that is a minute old. */
  readonly #readings: { atMs: number; bytes: number }[] = [];
  /** For each share of `maxmemory`, when pressure above it was last found to be lasting. */
  readonly #lastedAtMs = new Map<number, number>();
  /** The data that Coatcheck's own did not explain before the current rise, if that was seen. */
  #otherBytes: number | undefined;
  #nowMs = 0;

  observe(node: NodeMemory, atMs: number): void {
    const readings = this.#readings;
    this.#nowMs = atMs;
    if (atMs >= (readings.at(-1)?.atMs ?? -Infinity) + 1_000)
      readings.push({ atMs, bytes: dataBytes(node) });
    while ((readings[1]?.atMs ?? atMs) <= atMs - LASTING_MS) readings.shift();
  }

  /** Returns the size above which the node's data is a spike. */
  ceilingBytes(node: NodeMemory): number {
    const lowest = Math.min(...this.#readings.map(({ bytes }) => bytes));
    return lowest + SPIKE * totalsOf(node).limitBytes;
  }

  /** True after a minute above a share, and whenever that pressure returns within a minute. */
  hasLasted(node: NodeMemory, share: number): boolean {
    const [level, sinceMs] = [share * totalsOf(node).limitBytes, this.#nowMs - LASTING_MS];
    if (level === 0 || dataBytes(node) <= level || dataBytes(node) > this.ceilingBytes(node))
      return false;
    const hasLasted =
      (this.#lastedAtMs.get(share) ?? -Infinity) > sinceMs ||
      ((this.#readings[0]?.atMs ?? Infinity) <= sinceMs &&
        this.#readings.every(({ bytes }) => bytes > level));
    if (hasLasted) this.#lastedAtMs.set(share, this.#nowMs);
    return hasLasted;
  }

  /** True under lasting pressure, or if Coatcheck's own data is about to cause a refusal. */
  justifiesLoss(node: NodeMemory): boolean {
    const { usedBytes, limitBytes } = totalsOf(node);
    const own = ESTIMATE_MARGIN * ownBytes(node);
    const hasLasted = this.hasLasted(node, ROOM_FOR_HISTORY);
    if (hasLasted || usedBytes <= ROOM_FOR_HISTORY * limitBytes)
      this.#otherBytes = dataBytes(node) - own;
    const explained = Math.min(
      usedBytes,
      this.#otherBytes === undefined ? ownBytes(node) : own + this.#otherBytes,
    );
    if (explained <= (ROOM_FOR_ANONYMOUS - 0.01) * limitBytes) return hasLasted;
    // The eviction may need several rounds.
    this.#lastedAtMs.set(ROOM_FOR_HISTORY, this.#nowMs);
    return true;
  }
}
