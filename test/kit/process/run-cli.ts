import { type ChildExit, startChild } from "./child.ts";

export interface CliResult extends ChildExit {
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the `coatcheck` command in a child process, with `input` as its standard input. */
export async function runCli(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  input?: string | Buffer,
): Promise<CliResult> {
  const child = startChild("server/src/cli/coatcheck.ts", { args, env, input });
  const exit = await child.exited;
  return { ...exit, stdout: child.stdout, stderr: child.stderr };
}
