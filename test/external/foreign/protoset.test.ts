// The manual's commands for an authority with callers, which serves no reflection.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect, it } from "vitest";

import { codeBlocksOf } from "../../kit/docs/code-blocks.ts";
import { ROOT } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { pathWithGhz } from "../../kit/process/ghz.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { createProject, startShell } from "../../store/redis/guide-shell.ts";

// Built during collection, so that a slow build does not time the test out.
const PATH = pathWithGhz();

function marked(page: string, name: string): string {
  const block = codeBlocksOf(`docs/${page}`).find(({ marker }) => marker === name);
  return block?.code ?? assert.fail(`${page} has no block that is marked ${name}`);
}

/** Installs the files that the package `@coatcheck/proto` ships, and no others. */
function installProto(project: string): void {
  const folder = join(project, "node_modules/@coatcheck/proto");
  mkdirSync(folder);
  const pack = ["pack", "--silent", "--ignore-scripts", "--pack-destination", project];
  const name = execFileSync("npm", pack, { cwd: `${ROOT}proto`, encoding: "utf8" }).trim();
  const input = readFileSync(join(project, name));
  execFileSync("tar", ["-xzf", "-", "--strip-components=1"], { cwd: folder, input });
}

it("ghz and grpcurl call the quickstart's authority as the manual shows", async () => {
  const project = createProject();
  installProto(project);
  const run = startShell(project);
  const port = await freePort();
  const flags =
    `--ports ${port},${await freePort()} --redis-port ${await freePort()} ` +
    `--health-ports ${await freePort()},${await freePort()}`;
  await run(`PATH='${PATH}'; export no_proxy='*'`);
  await run(
    marked("quickstart.md", "quickstart")
      .replace("\n", ` ${flags}\n`)
      .replace("redis-server", `"${REDIS_PROGRAM}"`),
  );
  function command(page: string, name: string): string {
    return marked(page, name).replace("127.0.0.1:7443", `127.0.0.1:${port}`);
  }
  // The quickstart waits for either instance.
  await run(
    `node_modules/.bin/coatcheck sessions create --env trial/login.env --target 127.0.0.1:${port} acme bob`,
  );

  const ghz = command("operations/load-testing.md", "ghz with callers");
  expect(await run(ghz)).toMatch(/\[OK\]\s+1000 responses/);
  expect(await run(command("reference/grpc.md", "grpcurl with callers"))).toContain('"laptop"');
  // Without the flag, ghz asks for reflection.
  expect(await run(`! ${ghz.replace(/--protoset \S+/, "").trim()} 2>&1`)).toMatch(/reflection/i);
}, 120_000);
