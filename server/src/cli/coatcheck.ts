#!/usr/bin/env node
// The entry point of the `coatcheck` command. In a clone, run `npm run coatcheck -- --help`.

import { enableCompileCache } from "./compile-cache.js";

// Hides Node's deprecation warning about an IP address as TLS server name, which grpc-js triggers
// and an operator cannot fix.
process.noDeprecation = true;
// A closed pipe is not an error, as in `coatcheck audit | head`.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
  process.exit(0);
});

const args = process.argv.slice(2);
// A server starts rarely, and writes only the files that its configuration names.
if (!args.includes("serve") && !args.includes("edge")) enableCompileCache();
const { runCommandLine } = await import("./program.js");
process.exitCode = await runCommandLine(args);
