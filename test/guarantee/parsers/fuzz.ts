import { setImmediate as nextTurn } from "node:timers/promises";

import * as fc from "fast-check";
import { inject } from "vitest";

import { print } from "../../kit/process/print.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { applyEdit, edits } from "./edits.ts";

declare module "vitest" {
  interface ProvidedContext {
    isFuzzingLong: boolean;
  }
}

/** `npm run suite -- parsers` stops at the first of these. */
const LONG = { numRuns: 1_000_000, plugins: [fc.interruptAfterTimeLimit(180_000)] };

/** Far above what a parser needs for its largest input, unless its time is worse than linear. */
const CPU_MS_MAX = 20_000;

/** V8 throws these as a `RangeError`, which is also the documented error of some parsers. */
const EXHAUSTED = /^Maximum call stack|^Invalid (?:string|array) length/;

interface Parser<Sample> {
  /** Valid inputs, each with whatever `check` needs to know about it. */
  readonly samples: fc.Arbitrary<Sample & { readonly valid: string | Uint8Array }>;
  /** The keywords and delimiters of the format. */
  readonly words?: readonly (string | Buffer)[];
  /** The largest input that can reach the parser. */
  readonly bytesMax: number;
  /** Parses an input, asserts on the result, and returns false if the parser rejected it. */
  readonly check: (input: Buffer, sample: Sample) => boolean | Promise<boolean>;
}

/**
 * Checks a parser on valid inputs with random edits. Fails unless it accepts the unedited input of
 * every tenth sample, and rejects some edited input.
 */
export async function fuzz<Sample>(name: string, parser: Parser<Sample>): Promise<void> {
  const { samples, words = [], bytesMax, check } = parser;
  const isLong = inject("isFuzzingLong");
  let [inputs, rejected, slowestMs] = [0, 0, 0];
  const property = fc.property(samples, edits(words, bytesMax), async (sample, changes) => {
    const valid = Buffer.from(sample.valid);
    if (inputs % 10 === 0 && !(await check(valid, sample))) {
      throw new Error("A valid input was rejected");
    }
    const input = changes.reduce(applyEdit, valid);
    const before = process.cpuUsage();
    if (!(await check(input, sample))) rejected += 1;
    const { user, system } = process.cpuUsage(before);
    slowestMs = Math.max(slowestMs, (user + system) / 1_000);
    // Timers and Vitest's messages need the event loop.
    if ((inputs += 1) % 100 === 0) await nextTurn();
  });
  await fc.assert(property, isLong ? LONG : { numRuns: repetitions(4_000, 200) });
  if (rejected === 0) throw new Error("No input was rejected");
  if (!isLong) return;
  print(
    `Result: ${name}, ${inputs} inputs, ${rejected} rejected, slowest ${Math.ceil(slowestMs)} CPU ms`,
  );
  if (slowestMs > CPU_MS_MAX || inputs < 10_000)
    throw new Error("The parser is too slow, or hangs");
}

/** Returns the result of `parse`, or the error of the documented type that it throws. */
export function resultOrError<Result, Failure extends Error>(
  type: abstract new (...args: never[]) => Failure,
  parse: () => Result,
): Result | Failure {
  try {
    return parse();
  } catch (error) {
    if (error instanceof type && !EXHAUSTED.test(error.message)) return error;
    throw error;
  }
}
