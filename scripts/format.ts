// `npm run format` formats all files, or only the given paths (`npm run format -- client/src`).

import { parseArgs } from "node:util";

import { runTool } from "./run-tool.ts";

const { positionals } = parseArgs({ allowPositionals: true });
const paths = positionals.length === 0 ? ["."] : positionals;

const tools: (readonly [string, ...string[]])[] = [["oxfmt", ...paths]];
if (positionals.length === 0) tools.push(["buf", "format", "--write", "--path", "proto/coatcheck"]);

for (const [tool, ...args] of tools) {
  const { ok, output } = runTool(tool, args);
  process.stdout.write(output);
  if (!ok) process.exitCode = 1;
}
