import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { type CodeBlock, codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { ROOT } from "../../kit/process/child.ts";

const run = promisify(execFile);

/** Enough to download and compile gRPC on a slow machine. */
export const BUILD_MS = 600_000;

/** Returns the code block that follows `<!-- test: marker -->` in a page. */
export function markedBlock(page: string, marker: string): CodeBlock {
  const block = codeBlocksOf(page).find((candidate) => candidate.marker === marker);
  return block ?? assert.fail(`${page} has no block that is marked ${marker}`);
}

/** Runs the manual's commands in an empty folder, and returns the path of its Python. */
export async function generatePythonStubs(cwd: string): Promise<string> {
  symlinkSync(`${ROOT}proto`, join(cwd, "proto"));
  const env = {
    ...process.env,
    PIP_CONSTRAINT: `${import.meta.dirname}/constraints.txt`,
    PIP_ONLY_BINARY: ":all:",
  };
  const steps = markedBlock("docs/other-languages.md", "python-stubs").code;
  await run("sh", ["-ec", steps], { cwd, env });
  return join(cwd, ".venv/bin/python");
}

/**
 * Copies examples/go into an empty folder, and generates its stubs there. Test files run in
 * parallel, and go.test.ts regenerates the stubs in the repository.
 */
export async function copyGoExample(cwd: string): Promise<void> {
  const example = `${ROOT}examples/go`;
  cpSync(example, cwd, { recursive: true, filter: (path) => path !== `${example}/gen` });
  const args = ["generate", `${ROOT}proto`, "--exclude-path", `${ROOT}proto/google`];
  await run(`${ROOT}node_modules/.bin/buf`, args, { cwd });
}

/**
 * Builds a copy of the Go example, or another file in its module. Returns `program`, the path of the
 * result.
 */
export async function buildGoExample(cwd: string, program: string, source = "."): Promise<string> {
  await run("go", ["build", "-buildvcs=false", "-o", program, source], { cwd });
  return program;
}
