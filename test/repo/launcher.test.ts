// The launcher names what is wrong with a Node that cannot run a command, before it installs anything.

import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.ts";
import { ROOT, startProcess } from "../kit/process/child.ts";

type Environment = Readonly<Record<string, string>>;

const COPIED = [
  ...["scripts/launch.mjs", "scripts/launch", "package-lock.json"],
  ...[".", "proto", "client", "server", "tools"].map((folder) => `${folder}/package.json`),
];
const INSTALLED = "npm has run";

const { scripts } = JSON.parse(readFileSync(`${ROOT}package.json`, "utf8")) as {
  readonly scripts: Readonly<Record<string, string>>;
};

/** Returns the environment of a Node that first runs this code. */
function preloading(code: string): Environment {
  return { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(code)}` };
}

/** Node's own `process.execve` then throws, as it does on Windows. */
const WINDOWS = preloading(`Object.defineProperty(process, "platform", { value: "win32" })`);

/** Runs an npm script in a clone without dependencies, whose npm only creates node_modules. */
async function run(script: string, env: (root: string) => Environment) {
  const root = deployment.folder();
  for (const path of COPIED) cpSync(ROOT + path, join(root, path), { recursive: true });
  const npm = join(root, "npm.cjs");
  writeFileSync(
    npm,
    `fs = require("fs"); fs.mkdirSync("node_modules"); console.log("${INSTALLED}")`,
  );
  const command = `${scripts[script] ?? ""}${script === "suite" ? " quick" : ""}`;
  const child = startProcess("/bin/sh", ["-c", `cd "$0" && ${command}`, root], {
    env: { npm_execpath: npm, npm_config_local_prefix: ROOT, NODE_OPTIONS: "", ...env(root) },
  });
  return { ...(await child.exited), stderr: child.stderr };
}

async function expectRefusal(script: string, env: Environment, cause: RegExp): Promise<void> {
  const { code, stderr } = await run(script, () => env);
  expect(stderr.trimEnd().split("\n")).toEqual([expect.stringMatching(cause)]);
  expect(code).toBe(1);
}

const FROM_SOURCE = [
  ...["start", "demo", "example", "coatcheck", "test", "suite", "check", "format", "generate"],
  ...["bench", "bench:ghz", "release"],
];

describe("a Node that cannot run the TypeScript source", () => {
  const NO_STRIPPING = /type stripping.*Remove --no-.*strip-types from NODE_OPTIONS/;
  const SYMLINKS = /symbolic links.*Remove --preserve-symlinks from NODE_OPTIONS/;

  it.each<[Environment, RegExp]>([
    [{ NODE_OPTIONS: "--no-strip-types" }, NO_STRIPPING],
    [{ NODE_OPTIONS: "--no-warnings --no-experimental-strip-types" }, NO_STRIPPING],
    [
      preloading(`
        Object.defineProperty(process.features, "typescript", { value: false });
        const variables = { node_use_amaro: false };
        Object.defineProperty(process, "config", { value: { variables } });`),
      /was built without type stripping/,
    ],
    [{ NODE_OPTIONS: "--preserve-symlinks" }, SYMLINKS],
    [{ NODE_OPTIONS: '--no-preserve-symlinks "--preserve_symlinks" --no-warnings' }, SYMLINKS],
    [{ NODE_OPTIONS: "--preserve-symlinks=false --preserve-symlinks-main" }, SYMLINKS],
    [{ NODE_PRESERVE_SYMLINKS: "1" }, /symbolic links.*Unset NODE_PRESERVE_SYMLINKS/],
  ])("is named by npm start: %j", async (env, cause) => {
    await expectRefusal("start", env, cause);
  });

  it.each(FROM_SOURCE)("is named by npm run %s", async (script) => {
    await expectRefusal(script, { NODE_OPTIONS: "--no-strip-types" }, NO_STRIPPING);
    await expectRefusal(script, { NODE_OPTIONS: "--preserve-symlinks" }, SYMLINKS);
  });

  it.each<Environment>([
    { NODE_OPTIONS: "--no-strip-types --strip-types" },
    { NODE_OPTIONS: "--preserve-symlinks-main" },
    { NODE_OPTIONS: "--preserve-symlinks --no-preserve-symlinks" },
    { NODE_OPTIONS: "--no-preserve-symlinks", NODE_PRESERVE_SYMLINKS: "1" },
    { NODE_PRESERVE_SYMLINKS: "0" },
  ])("is not confused with %j", async (env) => {
    expect((await run("start", () => env)).stderr).toContain(INSTALLED);
  });

  it("still builds, as an install from git does", async () => {
    const env = { NODE_OPTIONS: "--no-strip-types --preserve-symlinks" };

    expect((await run("build", () => env)).stderr).toContain(INSTALLED);
    expect((await run("prepare", () => env)).stderr).toContain("dependencies are not installed");
  });
});

describe("a system without execve", () => {
  it.each(["start", "test", "suite", "build", "prepare"])("is named by %s", async (script) => {
    await expectRefusal(script, WINDOWS, /^The npm scripts need a POSIX system, such as WSL/);
  });

  it("still permits an install in the clone, which builds nothing", async () => {
    const result = await run("prepare", (root) => {
      mkdirSync(join(root, "node_modules"));
      return { ...WINDOWS, npm_config_local_prefix: root };
    });

    expect(result).toMatchObject({ code: 0, stderr: "" });
  });

  it("is not reported as a failed install if only the call shows it", async () => {
    const env = preloading(`process.execve = () => { throw new Error("it is unavailable") }`);

    const { code, stderr } = await run("start", () => env);

    expect(stderr).toMatch(/^Cannot start .*: it is unavailable.* POSIX system, such as WSL$/m);
    expect(code).toBe(1);
  });
});
