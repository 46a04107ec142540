import type { Revision, RevisionRange } from "#client/base/revision.js";

/*
 * The words of a directive, and how revisions and times are written in it. A
 * revision is `p3:2/7`: partition, generation, sequence. `p0:` and `1/` may be
 * left out. A time is a number with `ms`, `s`, `m` or `h` behind it.
 */

const REVISION = /^(?:p(\d+):)?(?:(\d+)\/)?(\d+)$/;
const TIME = /^(-?[\d.]+)(ms|s|m|h)$/;
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

/** A directive, or a line of its body, with each word used up as it is read. */
export class Words {
  readonly verb: string;
  readonly #line: string;
  readonly #values: string[];
  readonly #options: Map<string, string>;

  constructor(line: string) {
    const [verb = "", ...rest] = line.split(/\s+/);
    this.verb = verb;
    this.#line = line;
    this.#values = rest.filter((word) => !word.includes("="));
    this.#options = new Map(
      rest
        .filter((word) => word.includes("="))
        .map((word) => [word.slice(0, word.indexOf("=")), word.slice(word.indexOf("=") + 1)]),
    );
  }

  /** The next word without a key, or an error that says what is missing. */
  next(what: string): string {
    const value = this.#values.shift();
    if (value === undefined) throw this.error(`${what} is missing`);
    return value;
  }

  /** All words without a key that are left. */
  rest(): readonly string[] {
    return this.#values.splice(0);
  }

  /** True if that word is there, without a key. */
  has(word: string): boolean {
    const at = this.#values.indexOf(word);
    if (at >= 0) this.#values.splice(at, 1);
    return at >= 0;
  }

  /** The value of a key, or undefined where it is not given. */
  option(key: string): string | undefined {
    const value = this.#options.get(key);
    this.#options.delete(key);
    return value;
  }

  /** The number behind a key. */
  count(key: string): number | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : Number(value);
  }

  /** The time behind a key, in ms. */
  time(key: string): number | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : parseTime(value);
  }

  /** The revision behind a key. */
  revision(key: string): Revision | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : parseRevision(value);
  }

  /** The names behind a key, with commas between them. */
  names(key: string): readonly string[] {
    return this.option(key)?.split(",") ?? [];
  }

  /** Throws where a word was not used: a misspelt one would be passed over in silence. */
  end(): void {
    const left = [...this.#values, ...this.#options.keys()];
    if (left.length > 0) throw this.error(`${left.join(", ")} means nothing here`);
  }

  /** An error about this line. */
  error(why: string): Error {
    return new Error(`"${this.#line}": ${why}`);
  }
}

/** A revision as a page writes it. */
export function parseRevision(text: string): Revision {
  const parts = REVISION.exec(text);
  if (parts === null) throw new Error(`"${text}" is no revision: write p3:2/7, 2/7 or 7`);
  const [, partition = "0", generation = "1", sequence] = parts;
  return {
    partition: Number(partition),
    generation: Number(generation),
    sequence: Number(sequence),
  };
}

/** A range as a page writes it: two revisions of one partition with `..` between them. */
export function parseRange(text: string): RevisionRange {
  const [from = "", through = ""] = text.split("..");
  const fromExclusive = parseRevision(from);
  const end = parseRevision(through);
  const isShort = !through.includes("/");
  return {
    fromExclusive,
    through: {
      partition: fromExclusive.partition,
      generation: isShort ? fromExclusive.generation : end.generation,
      sequence: end.sequence,
    },
  };
}

/** A revision without its partition, which the line around it names. */
export function showPlace({ generation, sequence }: Revision): string {
  return `${generation}/${sequence}`;
}

/** A revision in full. */
export function showRevision(revision: Revision): string {
  return `p${revision.partition}:${showPlace(revision)}`;
}

/** A time as a page writes it, in ms. */
export function parseTime(text: string): number {
  const [, number, unit = ""] = TIME.exec(text) ?? [];
  const unitMs = UNIT_MS[unit];
  if (number === undefined || unitMs === undefined) {
    throw new Error(`"${text}" is no time: write 250ms, 3s, 30m or 12h`);
  }
  return Number(number) * unitMs;
}

/** A time in the largest unit of ms and s that it is a whole number of. */
export function showTime(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

/** One line for each run of partitions of which the same is to be said, in their order. */
export function byPartition(told: readonly (readonly [number, string])[]): readonly string[] {
  const runs: { readonly first: number; last: number; readonly text: string }[] = [];
  for (const [partition, text] of told) {
    const run = runs.at(-1);
    if (run?.text === text && run.last === partition - 1) run.last = partition;
    else runs.push({ first: partition, last: partition, text });
  }
  return runs.map(({ first, last, text }) => {
    return first === last ? `p${first}: ${text}` : `p${first} to p${last}: ${text}`;
  });
}
