import { type ChildExit, startChild } from "./child.js";

/** The outcome of one run of the operator's command. */
export interface CliResult extends ChildExit {
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs `coatcheck` as an operator does, in a process of its own, with what is typed into it. */
export async function runCli(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  input?: string,
): Promise<CliResult> {
  const child = startChild("server/src/cli/coatcheck.ts", { args, env, input });
  const exit = await child.exited;
  return { ...exit, stdout: child.stdout, stderr: child.stderr };
}
