import { execFile, spawnSync } from "node:child_process";
import { realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The repository's root folder, ending in a slash. */
export const ROOT = fileURLToPath(new URL("..", import.meta.url));

export interface ToolResult {
  readonly ok: boolean;
  readonly output: string;
}

const OPTIONS = { cwd: ROOT, encoding: "utf8", maxBuffer: 256 * 1024 * 1024 } as const;

/** Runs a tool from node_modules synchronously. */
export function runTool(tool: string, args: readonly string[], cwd = ROOT): ToolResult {
  const run = spawnSync(process.execPath, [...nodeArgs(tool), ...args], { ...OPTIONS, cwd });
  const failure = run.error === undefined ? "" : `${run.error.message}\n`;
  return { ok: run.status === 0, output: failure + run.stdout + run.stderr };
}

/** Like `runTool`, without blocking. */
export async function runToolAsync(tool: string, args: readonly string[]): Promise<ToolResult> {
  return await new Promise((resolve) => {
    execFile(process.execPath, [...nodeArgs(tool), ...args], OPTIONS, (error, stdout, stderr) => {
      // The error's message includes stderr.
      resolve({ ok: error === null, output: stdout + (error?.message ?? stderr) });
    });
  });
}

/** buf links to a Node wrapper as the other tools do, so node runs them all. */
function nodeArgs(tool: string): string[] {
  // A larger young generation means fewer garbage collections.
  return ["--max-semi-space-size=128", realpathSync(`${ROOT}node_modules/.bin/${tool}`)];
}
