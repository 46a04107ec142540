import type { Revision, RevisionRange } from "#client/base/revision.ts";

/*
 * Parses directives, revisions and durations. A revision is `p3:2/7` (partition, generation,
 * sequence), where `p0:` and `1/` are optional. A duration ends in `ms`, `s`, `m` or `h`.
 */

const REVISION = /^(?:p(\d+):)?(?:(\d+)\/)?(\d+)$/;
const TIME = /^(-?[\d.]+)(ms|s|m|h)$/;
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };

/** A directive or a line of its body. Reading an argument consumes it. */
export class Directive {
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

  /** Consumes the next positional argument, or throws an error that names it. */
  next(what: string): string {
    const value = this.#values.shift();
    if (value === undefined) throw this.error(`${what} is missing`);
    return value;
  }

  /** Consumes the remaining positional arguments. */
  rest(): readonly string[] {
    return this.#values.splice(0);
  }

  /** Consumes a positional flag, and returns true if it was present. */
  has(word: string): boolean {
    const at = this.#values.indexOf(word);
    if (at >= 0) this.#values.splice(at, 1);
    return at >= 0;
  }

  /** Consumes a `key=value` argument. */
  option(key: string): string | undefined {
    const value = this.#options.get(key);
    this.#options.delete(key);
    return value;
  }

  count(key: string): number | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : Number(value);
  }

  time(key: string): number | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : parseTime(value);
  }

  revision(key: string): Revision | undefined {
    const value = this.option(key);
    return value === undefined ? undefined : parseRevision(value);
  }

  names(key: string): readonly string[] {
    return this.option(key)?.split(",") ?? [];
  }

  /** Throws if an argument was not consumed, so that a misspelling cannot pass unnoticed. */
  end(): void {
    const left = [...this.#values, ...this.#options.keys()];
    if (left.length > 0) throw this.error(`${left.join(", ")} means nothing here`);
  }

  error(why: string): Error {
    return new Error(`"${this.#line}": ${why}`);
  }
}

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

/** Parses two revisions of one partition, separated by `..`. */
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

/** Formats a revision without its partition. */
export function showPosition({ generation, sequence }: Revision): string {
  return `${generation}/${sequence}`;
}

export function showRevision(revision: Revision): string {
  return `p${revision.partition}:${showPosition(revision)}`;
}

/** Parses a duration into milliseconds. */
export function parseTime(text: string): number {
  const [, number, unit = ""] = TIME.exec(text) ?? [];
  const unitMs = UNIT_MS[unit];
  if (number === undefined || unitMs === undefined) {
    throw new Error(`"${text}" is no time: write 250ms, 3s, 30m or 12h`);
  }
  return Number(number) * unitMs;
}

export function showTime(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

/** Merges consecutive partitions with the same text into one line. */
export function byPartition(lines: readonly (readonly [number, string])[]): readonly string[] {
  const runs: { readonly first: number; last: number; readonly text: string }[] = [];
  for (const [partition, text] of lines) {
    const run = runs.at(-1);
    if (run?.text === text && run.last === partition - 1) run.last = partition;
    else runs.push({ first: partition, last: partition, text });
  }
  return runs.map(({ first, last, text }) => {
    return first === last ? `p${first}: ${text}` : `p${first} to p${last}: ${text}`;
  });
}
