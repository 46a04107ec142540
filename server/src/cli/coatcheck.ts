#!/usr/bin/env node
// The entry point of the `coatcheck` command. In a clone, run `npm run coatcheck -- --help`.

import { exitOnUnhandledSignals, leaveProcessOne } from "../base/process-one.ts";
import { DESCRIPTIONS } from "./summaries.ts";

const args = process.argv.slice(2);
const command = args.find((word) => Object.hasOwn(DESCRIPTIONS, word));
if (command === "serve" || command === "edge") exitOnUnhandledSignals();
else await leaveProcessOne();

// Hides the deprecation warnings that libraries trigger, because an operator cannot fix them.
process.noDeprecation = true;
// A closed pipe is not an error, as in `coatcheck audit | head`.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
  process.exit(0);
});

const isServer = args.includes("serve") || args.includes("edge");
// A server starts rarely, and writes only the files that its configuration names.
if (!isServer) enableCompileCache();
const { runCommandLine } = await import("./program.ts");
process.exitCode = await runCommandLine(args);
// A failed write reports its error later. After that, exit without the garbage collection that Node
// would first finish, which can add a tenth to a short command.
await new Promise(setImmediate);
if (!isServer && process.stdout.writableLength + process.stderr.writableLength === 0)
  process.exit();

/**
 * Lets Node cache compiled code in the user's cache directory. Node's default is the temporary
 * directory, where another user could plant code.
 */
function enableCompileCache(): void {
  // eslint-disable-next-line no-restricted-syntax -- this runs before the program is loaded
  const { HOME = "", XDG_CACHE_HOME = "" } = process.env;
  const isXdg = XDG_CACHE_HOME.startsWith("/");
  const base = isXdg ? XDG_CACHE_HOME : HOME;
  try {
    // Under sudo, the directory may be another user's. Windows has no user ids.
    if (process.getBuiltinModule("node:fs").statSync(base).uid !== process.getuid?.()) return;
  } catch {
    return;
  }
  // Node ignores a directory that it cannot write to.
  process
    .getBuiltinModule("node:module")
    .enableCompileCache(`${base}${isXdg ? "" : "/.cache"}/coatcheck`);
}
