import type { Sandbox } from "./sandbox.js";

/** One way to use the installed packages. */
export interface Cell {
  readonly name: string;
  /** True if `--core` and every `--part` run it. Its tools must pin their own dependencies. */
  readonly isCore?: boolean;
  /** For a cell that cannot work: the message that it has to fail with. */
  readonly refusal?: RegExp | undefined;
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

/** Compares the end of a cell's run with the refusal that is expected of it, if any. */
export async function verdictOf(running: Promise<unknown>, refusal?: RegExp): Promise<Verdict> {
  try {
    const note = await running;
    if (refusal !== undefined) return { kind: "FAIL", note: "works now: update the documents" };
    return { kind: "ok", note: typeof note === "string" ? note : "" };
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    if (error instanceof RuntimeMissing) return { kind: "not run", note: message };
    const said = refusal?.exec(message)?.[0];
    return said === undefined ? { kind: "FAIL", note: message } : { kind: "cannot", note: said };
  }
}
