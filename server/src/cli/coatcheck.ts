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
const isServer = args.includes("serve") || args.includes("edge");
// A server starts rarely, and writes only the files that its configuration names.
if (!isServer) enableCompileCache();
const { runCommandLine } = await import("./program.js");
process.exitCode = await runCommandLine(args);
// A failed write reports its error later. After that, exit without the garbage collection that Node
// would first finish, which can add a tenth to a short command.
await new Promise(setImmediate);
if (!isServer && process.stdout.writableLength + process.stderr.writableLength === 0)
  process.exit();
