import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { delimiter, isAbsolute, join, relative, sep } from "node:path";

import { quoteForShell } from "../../base/sanitize.ts";
import { type Member, redisPaths } from "./layout.ts";
import type { SetupOptions } from "./plan-setup.ts";

/** How this process was started. */
export interface Invocation {
  /** The absolute path of the script that Node runs. */
  readonly script: string;
  readonly cwd: string;
  readonly env: NodeJS.ProcessEnv;
}

interface HostCommands {
  readonly address: string;
  readonly directory: string;
  readonly commands: readonly string[];
}

const PROJECT_BIN = "node_modules/.bin/coatcheck";

/** The size above which a program is not taken for a wrapper script. */
const WRAPPER_BYTES_MAX = 4096;

/** Returns the shell commands that start this machine's servers and create a first session. */
export function nextCommands(setup: SetupOptions, invocation: Invocation): readonly string[] {
  const coatcheck = commandName(invocation);
  const directory = displayPath(setup.directory, invocation);
  const local = setup.members.filter(({ folder }) => folder === "");
  const owner = `${setup.tenant.startsWith("-") ? "-- " : ""}${quoteForShell(setup.tenant)} ada`;
  return [
    ...local.flatMap((member) => startCommands(member, directory, coatcheck)),
    `${coatcheck} sessions create --env ${quoteForShell(join(directory, "login.env"))} ${owner}`,
  ];
}

/** Returns the directory and the start commands of each host, or nothing for one machine. */
export function hostCommands(setup: SetupOptions): HostCommands[] {
  return setup.members.flatMap((member) => {
    const directory = join(setup.directory, member.folder);
    const commands = startCommands(member, directory, "coatcheck");
    return member.folder === "" ? [] : [{ address: member.address, directory, commands }];
  });
}

function startCommands(member: Member, directory: string, coatcheck: string): string[] {
  function file(name: string): string {
    return quoteForShell(join(directory, name));
  }
  const { redis, sentinel } = redisPaths(member);
  return [
    ...(member.redisPort === undefined ? [] : [`redis-server ${file(redis)} &`]),
    ...(member.sentinelPort === undefined ? [] : [`redis-server ${file(sentinel)} --sentinel &`]),
    `${coatcheck} serve --env ${file(`authority-${member.number}.env`)} &`,
  ];
}

/** Returns the shell command that checks Redis with the first instance's settings. */
export function doctorCommand(
  { directory, members }: SetupOptions,
  invocation: Invocation,
): string {
  const folder = members[0]?.folder ?? "";
  const path = folder === "" ? displayPath(directory, invocation) : join(directory, folder);
  const coatcheck = folder === "" ? commandName(invocation) : "coatcheck";
  return `${coatcheck} doctor --env ${quoteForShell(join(path, "authority-1.env"))}`;
}

/** Returns the shell command that starts the edge of a setup. */
export function edgeCommand(setup: SetupOptions, invocation: Invocation): string {
  const directory = displayPath(setup.directory, invocation);
  const rules = quoteForShell(join(directory, "edge.yaml"));
  const variables = quoteForShell(join(directory, "edge.env"));
  return `${commandName(invocation)} edge ${rules} --env ${variables} &`;
}

/** Returns the shell command for a light load test of a setup. */
export function loadTestCommand(setup: SetupOptions, invocation: Invocation): string {
  const variables = quoteForShell(join(displayPath(setup.directory, invocation), "load-test.env"));
  return `${commandName(invocation)} load-test validate-hot --env ${variables} --subjects 100 -- --rps=100 --duration=2s`;
}

/**
 * Returns the words that run this same program from the user's shell. It avoids npx and Yarn 1,
 * because they run the program through `sh`, which may not pass SIGTERM on.
 */
function commandName({ script, cwd, env }: Invocation): string {
  if (script.endsWith(".ts")) return "npm run coatcheck --";
  if (isOnPath(script, env)) return "coatcheck";
  if (runsScript(join(env["INIT_CWD"] ?? cwd, PROJECT_BIN), script)) return PROJECT_BIN;
  const [, manager] = /^(pnpm|yarn(?!\/1\.))\//.exec(env["npm_config_user_agent"] ?? "") ?? [];
  return manager === undefined ? `node ${quoteForShell(script)}` : `${manager} coatcheck`;
}

/** Under a package manager, skips node_modules/.bin, which is not on the PATH of the user's shell. */
function isOnPath(script: string, env: NodeJS.ProcessEnv): boolean {
  const isManaged = env["npm_config_user_agent"] !== undefined;
  const found = (env["PATH"] ?? "")
    .split(delimiter)
    .filter((directory) => !isManaged || !directory.endsWith(`node_modules${sep}.bin`))
    .map((directory) => join(directory, "coatcheck"))
    .find((path) => existsSync(path));
  return found !== undefined && runsScript(found, script);
}

/** True for a link to the script, and for a wrapper that names it, such as the one in the image. */
function runsScript(program: string, script: string): boolean {
  try {
    if (realpathSync(program) === realpathSync(script)) return true;
    const file = statSync(program);
    const isSmall = file.isFile() && file.size <= WRAPPER_BYTES_MAX;
    return isSmall && readFileSync(program, "utf8").includes(script);
  } catch {
    return false;
  }
}

/** Returns a relative path if it is short and means the same in the user's shell. */
function displayPath(directory: string, { cwd, env }: Invocation): string {
  const path = relative(cwd, directory);
  // `npm run` changes to the project's root, and records the shell's directory in INIT_CWD.
  const isSameCwd = (env["INIT_CWD"] ?? cwd) === cwd;
  return isSameCwd && !isAbsolute(path) && !/^(\.\.|-)/.test(path) ? path : directory;
}
