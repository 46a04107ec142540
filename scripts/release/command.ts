import { execFile } from "node:child_process";

/** The longest command is the build, which takes minutes on a busy machine. */
const TIMEOUT_MS = 600_000;
/** Far above the largest output, the server's bill of materials. */
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;

type Command = readonly [program: string, ...args: string[]];

interface CommandResult {
  readonly stdout: string;
  /** The command and its output if it failed, and otherwise undefined. */
  readonly failure: string | undefined;
}

/** Runs a command that may fail, in the folder `cwd`. */
export async function attempt([program, ...args]: Command, cwd: string): Promise<CommandResult> {
  // Under `npm run --silent`, npm would inherit the silence and fail without a reason.
  const env = { ...process.env, npm_config_loglevel: "warn" };
  const options = { cwd, env, timeout: TIMEOUT_MS, maxBuffer: OUTPUT_BYTES_MAX };
  return await new Promise((resolve) => {
    execFile(program, args, options, (error, stdout) => {
      resolve({ stdout, failure: error === null ? undefined : `${error.message}\n${stdout}` });
    });
  });
}

/** Runs a command and returns its standard output. Throws with all its output if it fails. */
export async function run(command: Command, cwd: string): Promise<string> {
  const { stdout, failure } = await attempt(command, cwd);
  if (failure !== undefined) throw new Error(failure);
  return stdout;
}
