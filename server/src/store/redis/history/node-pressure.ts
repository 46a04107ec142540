import { ROOM_FOR_ANONYMOUS, ROOM_FOR_HISTORY, ROOM_FOR_UNUSED } from "../../memory-order.ts";
import { dataBytes, type NodeMemory, ownBytes, totalsOf } from "./memory-usage.ts";

const LASTING_MS = 60_000;

/** Memory hovers at the limit while sessions are refused, so a shorter pause does not end that. */
const PAUSE_MS = 15_000;

/** How much longer than the minimum age refusals recur before they show that young sessions do not fit. */
const PATIENCE_MS = 600_000;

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
  readonly #patienceMs: number;
  /** When anonymous sessions were last refused. */
  #refusedAtMs = -Infinity;
  /** The first refusal since a pause of `PAUSE_MS`, and the first since one of `#patienceMs`. */
  #refusingSinceMs = Infinity;
  #recurringSinceMs = Infinity;

  constructor(minimumAgeMs = 0) {
    this.#patienceMs = minimumAgeMs + PATIENCE_MS;
  }

  observe(node: NodeMemory, atMs: number): void {
    const readings = this.#readings;
    this.#nowMs = atMs;
    if (atMs >= (readings.at(-1)?.atMs ?? -Infinity) + 1_000)
      readings.push({ atMs, bytes: dataBytes(node) });
    while ((readings[1]?.atMs ?? atMs) <= atMs - LASTING_MS) readings.shift();
    const { usedBytes, limitBytes } = totalsOf(node);
    const level = ROOM_FOR_ANONYMOUS * limitBytes;
    // Refusals that large client buffers cause do not count.
    if (level > 0 && usedBytes > level && dataBytes(node) > level - 0.01 * limitBytes) {
      this.#refusedAtMs = atMs;
      this.#refusingSinceMs = Math.min(this.#refusingSinceMs, atMs);
      this.#recurringSinceMs = Math.min(this.#recurringSinceMs, atMs);
    }
    if (atMs - this.#refusedAtMs > PAUSE_MS) this.#refusingSinceMs = Infinity;
    if (atMs - this.#refusedAtMs > this.#patienceMs) this.#recurringSinceMs = Infinity;
  }

  /** True if waiting for unused sessions to reach the minimum age has not ended the refusals. */
  hasWaitedInVain(): boolean {
    return this.#refusedAtMs - this.#recurringSinceMs >= this.#patienceMs;
  }

  /** True after a minute of refusals, and for a while if pressure above 77 % keeps returning. */
  justifiesIdleLoss(node: NodeMemory): boolean {
    const isJustified =
      this.hasLasted(node, ROOM_FOR_UNUSED) &&
      this.#recurringSinceMs < Infinity &&
      (this.#refusedAtMs - this.#refusingSinceMs >= LASTING_MS ||
        (this.#lastedAtMs.get(ROOM_FOR_ANONYMOUS) ?? -Infinity) > this.#nowMs - LASTING_MS);
    if (isJustified) this.#lastedAtMs.set(ROOM_FOR_ANONYMOUS, this.#nowMs);
    return isJustified;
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
