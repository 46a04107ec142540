#!/usr/bin/env node
// The entry point of the `coatcheck` command. In a clone, run `npm run coatcheck -- --help`.

import { runCommandLine } from "./program.js";

// Hides Node's deprecation warning about an IP address as TLS server name, which grpc-js triggers
// and an operator cannot fix.
process.noDeprecation = true;
// A closed pipe is not an error, as in `coatcheck audit | head`.
process.stdout.on("error", (error: NodeJS.ErrnoException) => {
  if (error.code !== "EPIPE") throw error;
  process.exit(0);
});

process.exitCode = await runCommandLine(process.argv.slice(2));
