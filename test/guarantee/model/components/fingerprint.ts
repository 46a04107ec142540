/*
 * Writes a state as text. States with the same text have the same future: the text has every field
 * of every object that can be reached, private ones too, but those that are listed here.
 */

/** The fields of shipped objects that decide nothing here. */
const IGNORED = new Set<string>([
  // Shown to operators.
  ...["$lastHeardAt", "$lateAccepts", "lastHitWallMs", "counters", "identity"],
  // The order in a cache that is never full, and an index that only the reading of tokens uses.
  ...["renewal", "$renewals", "$byDigest"],
  // Names and instants that events and sessions carry along.
  ...["eventId", "atMs", "revokedAtMs", "end", "ended", "reason", "initiatingEntity"],
  // The same for a whole run, and the parts that the state is not in.
  ...["$limits", "$environment", "$alarm", "$sink", "filter", "$deploymentId"],
  // Instants of the replica, whose time stands still.
  ...["$pulledAtMs", "lastCalledAtMs", "startedAtMs", "openedAtMs", "ageAtMs", "progressAtMs"],
  // Syncs tell which pull they wait for, and messages made once are made again the same.
  ...["pulls", "$waiters", "$frames", "$epoch", "bytes", "number", "$streaming"],
]);

/** Numbers of a counter that only grows: their order counts, and not how far apart they are. */
const ORDERED = new Set(["$tick", "$floorTick", "tick", "sentTick"]);

/** The capacity from which on a map of the model forgets nothing. */
export const ROOMY = 100;

/** The instant of a description. */
interface Present {
  /** The present by the monotonic clock: an instant counts by its age. */
  readonly nowMs: number;
  /** Ages above it are alike, because nothing is allowed that long. */
  readonly ageMaxMs: number;
}

/** Objects that never change, and the numbers that stand for what they say. */
const FROZEN = new WeakMap<object, string>();
const FROZEN_TEXTS = new Map<string, string>();

/** See the head of this file. */
export function describeState(state: unknown, present: Present): string {
  const writer = new StateWriter(present);
  writer.write(state, "");
  return writer.text();
}

class StateWriter {
  readonly #present: Present;
  /** Numbers stand for places in an order, which is known at the end. */
  readonly #words: (string | number)[] = [];
  readonly #seen = new Map<object, number>();

  constructor(present: Present) {
    this.#present = present;
  }

  text(): string {
    const places = this.#words.filter((word) => typeof word === "number");
    const order = [...new Set(places)].sort((one, other) => one - other);
    return this.#words
      .map((word) => (typeof word === "number" ? `#${order.indexOf(word)}` : word))
      .join(" ");
  }

  write(value: unknown, name: string): void {
    if (typeof value === "number" && ORDERED.has(name)) this.#words.push(value);
    else if (typeof value === "object" && value !== null) this.#writeObject(value);
    else if (value !== undefined && typeof value !== "function") {
      this.#words.push(`${value as string | number | boolean}`);
    }
  }

  #writeObject(value: object): void {
    if ("sequence" in value && "generation" in value) {
      const partition = "partition" in value ? `p${String(value.partition)}:` : "";
      this.#words.push(`${partition}${String(value.generation)}/${String(value.sequence)}`);
    } else if ("monotonicMs" in value) {
      const ageMs = this.#present.nowMs - Number(value.monotonicMs);
      this.#words.push(`@${Math.min(ageMs, this.#present.ageMaxMs)}`);
    } else if (Object.isFrozen(value)) this.#writeFrozen(value);
    else if (!this.#isKnown(value)) this.#writeContent(value);
  }

  /** An object that several have is written once, and named by its place after that. */
  #isKnown(value: object): boolean {
    const place = this.#seen.get(value);
    if (place === undefined) this.#seen.set(value, this.#seen.size);
    else this.#words.push(`^${place}`);
    return place !== undefined;
  }

  #writeFrozen(value: object): void {
    let text = FROZEN.get(value);
    if (text === undefined) {
      const writer = new StateWriter(this.#present);
      writer.#writeContent(value);
      const said = writer.text();
      text = FROZEN_TEXTS.get(said) ?? `=${FROZEN_TEXTS.size}`;
      FROZEN_TEXTS.set(said, text);
      FROZEN.set(value, text);
    }
    this.#words.push(text);
  }

  #writeContent(value: object): void {
    if (value instanceof Map) this.#writeMap(value, false);
    else if (Array.isArray(value) || value instanceof Set) {
      this.#words.push("[");
      for (const each of value) this.write(each, "");
      this.#words.push("]");
    } else if ("$capacity" in value && "$entries" in value && value.$entries instanceof Map) {
      // The order tells who is forgotten first: where nothing is forgotten it is no difference.
      this.#writeMap(value.$entries, Number(value.$capacity) < ROOMY);
    } else this.#writeFields(value);
  }

  #writeFields(value: object): void {
    this.#words.push("{");
    for (const name in value) {
      const field = (value as Record<string, unknown>)[name];
      if (field === undefined || typeof field === "function" || IGNORED.has(name)) continue;
      this.#words.push(name);
      this.write(field, name);
    }
    this.#words.push("}");
  }

  #writeMap(map: ReadonlyMap<unknown, unknown>, isOrdered: boolean): void {
    const entries = [...map];
    if (!isOrdered && entries.length > 1) {
      entries.sort(([one], [other]) => (String(one) < String(other) ? -1 : 1));
    }
    this.#words.push("(");
    for (const [key, each] of entries) {
      this.write(key, "");
      // The ticks of completed mutations are the values of a map.
      this.write(each, "tick");
    }
    this.#words.push(")");
  }
}
