import { readFileSync } from "node:fs";

import { format, type FormatConfig } from "oxfmt";

import { ROOT } from "./run-tool.ts";

/** Formats generated text as `npm run format` would format a file of this name. */
export async function formatText(name: string, text: string): Promise<string> {
  const options = JSON.parse(readFileSync(`${ROOT}.oxfmtrc.json`, "utf8")) as FormatConfig;
  const { code, errors } = await format(name, text, options);
  if (errors[0] !== undefined) throw new Error(`Cannot format ${name}: ${errors[0].message}`);
  return code;
}
