// Start-up time depends on the modules that a process loads, which these tests keep in check.

import { existsSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import nodeModule from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import { createProgram } from "#server/cli/program.ts";
import { DESCRIPTIONS } from "#server/cli/summaries.ts";
import { describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { startProcess } from "../../kit/process/child.ts";
import { compiledEntry, compileTree } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";

const COMMAND = "server/src/cli/coatcheck.ts";
const folder = suiteDeployment().folder();

/** Prints the URL of each script that V8 has parsed, Node's own included. */
const PROBE = `
const session = new (process.getBuiltinModule("node:inspector").Session)();
const urls = [];
session.connect();
session.on("Debugger.scriptParsed", ({ params }) => urls.push(params.url));
session.post("Debugger.enable");
process.on("exit", () => {
  process.getBuiltinModule("node:fs").writeFileSync(process.env.LOADED, urls.join("\\n"));
});`;

// The build that other tests share is bundled, which hides its modules.
const root = compileTree();
let runs = 0;

async function run(entry: string, args: readonly string[] = [], env = {}) {
  const probe = join(folder, `probe-${(runs += 1)}.mjs`);
  writeFileSync(probe, PROBE);
  const nodeArgs = [`--import=${pathToFileURL(probe).href}`, compiledEntry(root, entry)];
  const child = startProcess(process.execPath, [...nodeArgs, ...args], {
    env: { LOADED: `${probe}.txt`, XDG_CACHE_HOME: folder, ...env },
  });
  const { code } = await child.exited;
  const urls = readFileSync(`${probe}.txt`, "utf8");
  const packages = [
    ...new Set(urls.match(/(?<=node_modules\/)(@[\w-]+\/)?[\w.-]+(?!.*node_modules)/g)),
  ].sort();
  return { code, urls, packages, stdout: child.stdout };
}

describe("the command line", () => {
  it.each([
    ["--help", 0],
    ["--version", 0],
    ["sesions", 2],
  ])("loads Commander and no command for %s", async (argument, exitCode) => {
    const { code, packages, urls } = await run(COMMAND, [argument]);

    expect({ code, packages }).toEqual({ code: exitCode, packages: ["commander"] });
    expect(urls).not.toContain("/cli/commands/");
  });

  it("lists the same summary for a command whether or not it is loaded, and loads no library to define it", async () => {
    const program = await createProgram();
    const names = program.commands.map((command) => command.name());

    const all = await run(COMMAND, ["--help", ...names]);

    expect(Object.keys(DESCRIPTIONS)).toEqual(names);
    expect(all.stdout).toBe((await run(COMMAND, ["--help"])).stdout);
    expect(all.urls).toContain("/cli/commands/sessions-bulk.js");
    expect(all.packages).toEqual(["commander"]);
  });

  it("loads only Commander, gRPC and the contract for sessions list", async () => {
    const target = `--target=127.0.0.1:${await freePort()}`;

    const { code, packages, urls } = await run(COMMAND, [
      target,
      "sessions",
      "list",
      "acme",
      "ada",
    ]);

    expect(code).toBe(3);
    expect(packages).toEqual([
      "@bufbuild/protobuf",
      "@grpc/grpc-js",
      "@js-sdsl/ordered-map",
      "commander",
    ]);
    expect(urls.match(/(?<=\/cli\/commands\/).+/g)).toEqual(["sessions.js"]);
  });

  it.runIf(existsSync("/dev/full"))("fails if it cannot write its output", async () => {
    const command = [process.execPath, compiledEntry(root, COMMAND), "--version"];

    const child = startProcess("sh", ["-c", '"$@" > /dev/full', "sh", ...command]);

    expect(await child.exited).toMatchObject({ code: 1 });
    expect(child.stderr).toContain("ENOSPC");
  });

  it.each([
    { args: ["--version"], home: "", isCached: "enableCompileCache" in nodeModule },
    { args: ["--version"], home: "missing", isCached: false },
    { args: ["serve", "--help"], home: "", isCached: false },
  ])(
    "keeps a compile cache only in an existing home, and not for a server: %j",
    async ({ args, home, isCached }) => {
      const parent = mkdtempSync(join(folder, "home-"));
      const env = {
        HOME: join(parent, home),
        XDG_CACHE_HOME: undefined,
        NODE_COMPILE_CACHE: undefined,
        NODE_DISABLE_COMPILE_CACHE: undefined,
      };

      const { code } = await run(COMMAND, args, env);

      expect(code).toBe(0);
      expect(readdirSync(parent)).toEqual(isCached ? [".cache"] : []);
    },
  );
});
