import type { Child } from "../../kit/process/child.ts";

/** Waits for a process to end and returns its stdout. Rejects with all its output if it fails. */
export async function outputOf(child: Child): Promise<string> {
  const { code } = await child.exited;
  if (code !== 0) throw new Error(`Exit code ${String(code)}\n${child.stdout}\n${child.stderr}`);
  return child.stdout;
}
