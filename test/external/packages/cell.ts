import type { Sandbox } from "./sandbox.ts";

/** One cell of the test matrix: a way to install and use the packages. */
export interface Cell {
  readonly name: string;
  /** True if `--core` and every `--part` run it. Its tools must pin their own dependencies. */
  readonly isCore?: boolean;
  /** The expected error of a combination that is known not to work. */
  readonly expectedError?: RegExp | undefined;
  /** Throws if it does not work. A string that it returns is printed. */
  readonly run: (sandbox: Sandbox) => Promise<unknown>;
}

/** A runtime has no package for this machine. Its cells are reported as not run. */
export class RuntimeMissing extends Error {}

/** The result of a cell, as the matrix prints it. */
interface Verdict {
  readonly kind: "ok" | "cannot" | "not run" | "FAIL";
  readonly note: string;
}

/** Compares a cell's outcome with its expected error, if any. */
export async function verdictOf(
  running: Promise<unknown>,
  expectedError?: RegExp,
): Promise<Verdict> {
  try {
    const note = await running;
    if (expectedError !== undefined)
      return { kind: "FAIL", note: "works now: update the documents" };
    return { kind: "ok", note: typeof note === "string" ? note : "" };
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    if (error instanceof RuntimeMissing) return { kind: "not run", note: message };
    const match = expectedError?.exec(message)?.[0];
    return match === undefined ? { kind: "FAIL", note: message } : { kind: "cannot", note: match };
  }
}
