// Runs a TypeScript entry, or an installed tool, on a clone that may not even have its
// dependencies yet. Only Node built-ins may be imported here and in scripts/launch.
//
//   node scripts/launch.mjs [option] server/src/main.ts [args]    a TypeScript entry
//   node scripts/launch.mjs [option] --bin vitest [args]          a tool from node_modules
//   node scripts/launch.mjs --suite slow [args]                   a suite of scripts/launch/suites.mjs
//   node scripts/launch.mjs --prepare                             npm's `prepare` script
//
//   --only=express,otpauth   installs only these development dependencies, instead of all
//   --only=build             installs only those of the build, and --only= installs none
//   --redis                  puts a redis-server on the PATH, and downloads it if necessary

import { spawn } from "node:child_process";
import { existsSync, realpathSync } from "node:fs";
import { constants } from "node:os";

import { hasStamp, installDependencies, writeStamp } from "./launch/dependencies.mjs";
import { findPlatformProblem, findSourceProblem, NEEDS_POSIX } from "./launch/node-support.mjs";
import { provideRedis } from "./launch/redis.mjs";
import { messageOf, report, ROOT, runStep } from "./launch/staging.mjs";
import { SUITE_USAGE, suiteArguments } from "./launch/suites.mjs";

const FORWARDED = /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]);

try {
  const args = process.argv.slice(2);
  const script = process.env["npm_lifecycle_script"];
  if (process.pid === 1) leaveProcessOne();
  else if (args[0] === "--suite") runSuite(args.slice(1));
  else main(args, script !== undefined && !script.endsWith(args.join(" ")));
} catch (error) {
  fail(`Cannot install the locked dependencies: ${messageOf(error)}`);
}

/** @param {string[]} args */
function runSuite([name = "--help", ...args]) {
  if (name === "--help") {
    process.stdout.write(`${SUITE_USAGE}\n`);
    return;
  }
  const suite = suiteArguments(name) ?? fail(`Unknown suite "${name}".\n${SUITE_USAGE}`);
  main([...suite, ...args], args.length > 0);
}

/**
 * @param {string[]} args
 * @param {boolean} hasSelection True if the user added arguments to an npm script.
 */
function main(args, hasSelection) {
  const [option, only] = /^--(?:redis|only=(.*))$/.exec(args[0] ?? "") ?? [];
  const [first, ...rest] = args.slice(option === undefined ? 0 : 1);
  if (first === undefined) {
    fail(
      "Usage: node scripts/launch.mjs [--only=<packages> | --redis] " +
        "(<entry.ts> | --bin <tool> | --suite <name> | --prepare) [args]",
    );
  }
  refuseUnsupportedNode();
  if (first === "--prepare") {
    prepare();
    return;
  }
  refuseIf(findPlatformProblem());
  // The other tools are JavaScript, but the tests start processes from the source.
  if (first !== "--bin" || rest[0] === "vitest") refuseIf(findSourceProblem());
  // Redis comes first, so that a machine that cannot get it fails before the long install.
  if (option === "--redis") requireRedis(hasSelection);
  installDependencies(only?.split(",").filter(Boolean));
  becomeNode([
    "--conditions=@coatcheck/source",
    ...(first === "--bin" ? toolArgs(rest) : [`${ROOT}${first}`, ...rest]),
  ]);
}

/** @param {boolean} hasSelection */
function requireRedis(hasSelection) {
  try {
    provideRedis();
  } catch (error) {
    // Arguments after `npm test --` may select tests that need no Redis, or only a container.
    if (!hasSelection) fail(messageOf(error));
    report(
      `${messageOf(error)}\nContinuing with your selection. Anything that starts Redis will fail.`,
    );
  }
}

function refuseUnsupportedNode() {
  if (Number.parseInt(process.versions.node, 10) < 26) {
    fail(`Coatcheck needs Node 26 or later; this is ${process.version}`);
  }
}

/** @param {string | undefined} problem */
function refuseIf(problem) {
  if (problem !== undefined) fail(problem);
}

// npm runs `prepare` after an install in the clone, which needs no build, and before it packs the
// repository, as it does for a project that depends on the git URL.
function prepare() {
  const { npm_config_local_prefix: project, npm_command: command } = process.env;
  const isOwnProject = project !== undefined && realpathSync(project) === realpathSync(ROOT);
  if (isOwnProject && command !== "pack" && existsSync(`${ROOT}node_modules`)) {
    writeStamp();
    return;
  }
  refuseIf(findPlatformProblem());
  // `npm start` installs no compiler.
  if (hasStamp()) installDependencies(["build"]);
  if (!existsSync(`${ROOT}node_modules/.bin/tsc`)) {
    // A global install from git gets here. It would otherwise succeed and leave a dead link.
    fail(
      "Cannot build Coatcheck: its development dependencies are not installed. npm cannot install " +
        "it globally from git. Run `npm run release` in a clone, then " +
        "`npm install --global ./release/coatcheck-*.tgz`.",
    );
  }
  runStep(process.execPath, toolArgs(["tsc", "--build", "--noCheck", `${ROOT}server`]));
  becomeNode([`${ROOT}scripts/embed.mjs`]);
}

/** @param {string[]} args */
function toolArgs([tool = "", ...args]) {
  // npm links each bin to its JavaScript file, which node can run itself: one process fewer
  // between a signal and the tool.
  return [realpathSync(`${ROOT}node_modules/.bin/${tool}`), ...args];
}

/**
 * Replaces this process, so that signals and the exit status need no forwarding.
 *
 * @param {string[]} nodeArgs
 */
function becomeNode(nodeArgs) {
  const node = process.execPath;
  if (process.execve === undefined) fail(NEEDS_POSIX);
  try {
    process.execve(node, [node, ...nodeArgs]);
  } catch (error) {
    fail(`Cannot start ${node}: ${messageOf(error)}. ${NEEDS_POSIX}`);
  }
}

/** Process 1 receives only the signals that it handles, and no listener runs during an install. */
function leaveProcessOne() {
  for (const signal of FORWARDED) {
    process.on(signal, () => {
      // A terminal sends Ctrl-C to the whole foreground group, so forwarding it would make the
      // child see a second Ctrl-C.
      if (signal === "SIGINT" && process.stdin.isTTY) return;
      child.kill(signal);
    });
  }
  const nodeArgs = [...process.execArgv, "--", ...process.argv.slice(1)];
  const child = spawn(process.execPath, nodeArgs, { stdio: "inherit" });
  child.on("error", (error) => fail(`Cannot start ${process.execPath}: ${error.message}`));
  child.on("exit", (code, signal) => {
    process.exit(signal === null ? (code ?? 1) : 128 + constants.signals[signal]);
  });
}

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  report(message);
  process.exit(1);
}
