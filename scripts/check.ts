// `npm run check` runs all static checks and prints one line per step. A failing step prints its
// tool's output and the others still run, so that one run shows everything there is to fix.
// `npm run check -- --report <file>` also writes {"passed": n, "failed": n, "failures": [step…]} for CI.

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { parseArgs } from "node:util";

import { API_REPORTS, writeApiReports } from "./api-report.ts";
import { BASELINE, GENERATED, generateInto } from "./contract.ts";
import { ROOT, runTool, runToolAsync, type ToolResult } from "./run-tool.ts";
import { SDK_REFERENCE, writeSdkReference } from "./sdk-reference.ts";

interface Step {
  readonly name: string;
  readonly run: () => ToolResult | Promise<ToolResult>;
}

const TYPES = tool("types", "tsc", "--build");
/** The longest steps come first. */
const OTHERS: readonly Step[] = [
  tool("eslint", "eslint", "--max-warnings=0", "."),
  tool("oxlint", "oxlint"),
  tool("code for tests alone", "knip", "--production", "--config", "scripts/knip-product.jsonc"),
  tool("dead code", "knip", "--config", "scripts/knip.jsonc"),
  { name: "generated code is current", run: () => isCurrent(GENERATED, generateInto) },
  { name: "API reports are current", run: () => isCurrent([API_REPORTS], writeApiReports) },
  { name: "SDK reference is current", run: () => isCurrent([SDK_REFERENCE], writeSdkReference) },
  tool("formatting", "oxfmt", "--check"),
  tool("buf lint", "buf", "lint"),
  { name: "buf breaking", run: breaking },
  tool("buf format", "buf", "format", "--diff", "--exit-code", "--path", "proto/coatcheck"),
  tool("publint proto", "publint", "--strict", "proto"),
  // The descriptors are data: there are no types to look for.
  attw("proto", "--exclude-entrypoints", "descriptors.binpb"),
  tool("publint client", "publint", "--strict", "client"),
  attw("client"),
  tool("publint server", "publint", "--strict", "server"),
];

await main();

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { report: { type: "string" } } });
  const failures: string[] = [];
  let passed = 0;
  async function run(steps: Iterable<Step>): Promise<void> {
    for (const step of steps) {
      if (await report(step)) passed += 1;
      else failures.push(step.name);
    }
  }
  // The compiler writes files that the other steps read. Two of those run at a time.
  await run([TYPES]);
  const waiting = OTHERS.values();
  await Promise.all([run(waiting), run(waiting)]);
  const failed = failures.length;
  console.log(`\n${passed} passed, ${failed} failed`);
  if (values.report !== undefined) {
    writeFileSync(values.report, JSON.stringify({ passed, failed, failures }));
  }
  process.exitCode = failed === 0 ? 0 : 1;
}

async function report(step: Step): Promise<boolean> {
  const startedAtMs = performance.now();
  const { ok, output } = await step.run();
  const seconds = ((performance.now() - startedAtMs) / 1000).toFixed(1);
  console.log(`${ok ? "ok  " : "FAIL"}  ${step.name.padEnd(28)} ${seconds.padStart(5)} s`);
  if (!ok) console.log(output.replaceAll(/^/gm, "      "));
  return ok;
}

function tool(name: string, command: string, ...args: readonly string[]): Step {
  return { name, run: () => runToolAsync(command, args) };
}

function attw(workspace: string, ...args: readonly string[]): Step {
  const options = ["--pack", workspace, "--profile", "esm-only", "--no-color", "--no-emoji"];
  return tool(`attw ${workspace}`, "attw", ...options, ...args);
}

function breaking(): ToolResult {
  if (!existsSync(join(ROOT, BASELINE))) {
    return {
      ok: false,
      output: `There is no ${BASELINE}: npm run generate -- --baseline makes it`,
    };
  }
  return runTool("buf", ["breaking", "--against", BASELINE]);
}

/** Generates into a temporary folder and compares: no git needed, and a dirty tree is fine. */
async function isCurrent(
  paths: readonly string[],
  generate: (root: string) => string | undefined | Promise<string | undefined>,
): Promise<ToolResult> {
  const folder = mkdtempSync(join(tmpdir(), "coatcheck-generate-"));
  try {
    const failure = await generate(folder);
    if (failure !== undefined) return { ok: false, output: failure };
    const stale = paths.flatMap((path) => differences(path, folder));
    const advice = "These files are out of date; npm run generate writes them";
    return { ok: stale.length === 0, output: [advice, ...stale].join("\n") };
  } finally {
    rmSync(folder, { recursive: true });
  }
}

function differences(path: string, folder: string): string[] {
  const files = new Set([...filesUnder(ROOT, path), ...filesUnder(folder, path)]);
  return [...files].filter((file) => !sameBytes(join(ROOT, file), join(folder, file))).sort();
}

function filesUnder(root: string, path: string): string[] {
  const absolute = join(root, path);
  if (!existsSync(absolute)) return [];
  if (extname(path) !== "") return [path];
  return readdirSync(absolute, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(path, entry.parentPath.slice(absolute.length), entry.name));
}

function sameBytes(left: string, right: string): boolean {
  return existsSync(left) && existsSync(right) && readFileSync(left).equals(readFileSync(right));
}
