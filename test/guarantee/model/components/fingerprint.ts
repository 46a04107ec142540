/*
 * Serializes a state so that states with equal fingerprints behave identically. A fingerprint
 * includes every reachable field, even private ones, except for those listed here.
 */

/** Fields of the real objects that do not affect behaviour in the model. */
const IGNORED_FIELDS = new Set<string>([
  // Diagnostics.
  ...["$lastContactAt", "$lateAccepts", "lastHitWallMs", "counters", "identity"],
  // Only the touch reporter, which the model omits, depends on when a touch is due.
  ...["touchDueAtAgeMs", "touchDueInMs"],
  // The LRU order of a cache that never fills, and an index that only token parsing uses.
  ...["lastLruPromotion", "$lruPromotionCount", "$byDigest"],
  // Ids and timestamps that events and sessions only carry along.
  ...["eventId", "atMs", "revokedAtMs", "end", "sessionEnd", "ended", "reason", "initiatingEntity"],
  // Constants of a run, and dependencies that hold no state of the component.
  ...["$limits", "$context", "$alarm", "$deadlineAlarm", "$sink", "filter", "$deploymentId"],
  // Timestamps of the authority instance, whose clock is frozen.
  ...["$pulledAtMs", "lastCalledAtMs", "startedAtMs", "openedAtMs", "ageAtMs", "progressAtMs"],
  // The pending Syncs already record their pulls, and cached frames can be rebuilt identically.
  ...["pulls", "$waiters", "$frames", "$epoch", "bytes", "number", "$streaming"],
]);

/** Values of monotonic counters. Only their relative order matters. */
const COUNTER_FIELDS = new Set(["$lastSequence", "sendSequence"]);

/** A capacity at which the model never evicts anything. */
export const UNLIMITED = 100;

interface TimeReference {
  /** The current monotonic time. A timestamp is serialized as its age. */
  readonly nowMs: number;
  /** Greater ages are equivalent, because they exceed every limit. */
  readonly ageMaxMs: number;
}

/** Caches a short id for the content of each frozen object. */
const FROZEN = new WeakMap<object, string>();
const FROZEN_TEXTS = new Map<string, string>();

export function fingerprintState(state: unknown, time: TimeReference): string {
  const writer = new StateWriter(time);
  writer.write(state, "");
  return writer.text();
}

class StateWriter {
  readonly #time: TimeReference;
  /** Numbers are counter values, which `text` replaces with their rank. */
  readonly #tokens: (string | number)[] = [];
  readonly #seen = new Map<object, number>();

  constructor(time: TimeReference) {
    this.#time = time;
  }

  text(): string {
    const counters = this.#tokens.filter((token) => typeof token === "number");
    const order = [...new Set(counters)].sort((one, other) => one - other);
    return this.#tokens
      .map((token) => (typeof token === "number" ? `#${order.indexOf(token)}` : token))
      .join(" ");
  }

  write(value: unknown, name: string): void {
    if (typeof value === "number" && COUNTER_FIELDS.has(name)) this.#tokens.push(value);
    else if (typeof value === "object" && value !== null) this.#writeObject(value);
    else if (value !== undefined && typeof value !== "function") {
      this.#tokens.push(`${value as string | number | boolean}`);
    }
  }

  #writeObject(value: object): void {
    if ("sequence" in value && "generation" in value) {
      const partition = "partition" in value ? `p${String(value.partition)}:` : "";
      this.#tokens.push(`${partition}${String(value.generation)}/${String(value.sequence)}`);
    } else if ("monotonicMs" in value) {
      const ageMs = this.#time.nowMs - Number(value.monotonicMs);
      this.#tokens.push(`@${Math.min(ageMs, this.#time.ageMaxMs)}`);
    } else if (Object.isFrozen(value)) this.#writeFrozen(value);
    else if (!this.#writeBackReference(value)) this.#writeContent(value);
  }

  /** Writes a back-reference and returns true if the object has already been serialized. */
  #writeBackReference(value: object): boolean {
    const index = this.#seen.get(value);
    if (index === undefined) this.#seen.set(value, this.#seen.size);
    else this.#tokens.push(`^${index}`);
    return index !== undefined;
  }

  #writeFrozen(value: object): void {
    let text = FROZEN.get(value);
    if (text === undefined) {
      const writer = new StateWriter(this.#time);
      writer.#writeContent(value);
      const content = writer.text();
      text = FROZEN_TEXTS.get(content) ?? `=${FROZEN_TEXTS.size}`;
      FROZEN_TEXTS.set(content, text);
      FROZEN.set(value, text);
    }
    this.#tokens.push(text);
  }

  #writeContent(value: object): void {
    if (value instanceof Map) this.#writeMap(value, false);
    else if (Array.isArray(value) || value instanceof Set) {
      this.#tokens.push("[");
      for (const each of value) this.write(each, "");
      this.#tokens.push("]");
    } else if ("$capacity" in value && "$entries" in value && value.$entries instanceof Map) {
      // Insertion order decides eviction, so it matters only if the map can fill up.
      this.#writeMap(value.$entries, Number(value.$capacity) < UNLIMITED);
    } else this.#writeFields(value);
  }

  #writeFields(value: object): void {
    this.#tokens.push("{");
    for (const name in value) {
      const field = (value as Record<string, unknown>)[name];
      if (field === undefined || typeof field === "function" || IGNORED_FIELDS.has(name)) continue;
      this.#tokens.push(name);
      this.write(field, name);
    }
    this.#tokens.push("}");
  }

  #writeMap(map: ReadonlyMap<unknown, unknown>, isOrdered: boolean): void {
    const entries = [...map];
    if (!isOrdered && entries.length > 1) {
      entries.sort(([one], [other]) => (String(one) < String(other) ? -1 : 1));
    }
    this.#tokens.push("(");
    for (const [key, each] of entries) {
      this.write(key, "");
      this.write(each, "");
    }
    this.#tokens.push(")");
  }
}
