// Everything that a release offered is still offered, and nothing new is required. The lists come
// from the release itself, so regenerating a report or a baseline cannot satisfy these tests.

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import ts from "typescript";
import { describe, expect, it } from "vitest";

import { runToolAsync } from "../../scripts/run-tool.js";
import { startProcess } from "../kit/process/child.js";
import { apiBreaks } from "./support/api-breaks.js";
import { Build, CURRENT, outputOf } from "./support/build.js";
import { entryPointsOf, modulesOf } from "./support/entry-points.js";
import { isSince, RELEASES } from "./support/releases.js";
import { createProgram } from "./support/type-check.js";

interface Command {
  readonly path: string;
  readonly offers: readonly string[];
  readonly demands: readonly string[];
}

let currentModules: ReturnType<typeof load> | undefined;
let currentCommands: Promise<Command[]> | undefined;

describe.each(RELEASES)("the interfaces of release $name", ({ name }) => {
  const release = new Build(name);

  it("keep every entry point, export, option and result field, and require nothing new", () => {
    const specifiers = entryPointsOf(release);
    expect(entryPointsOf(CURRENT)).toEqual(expect.arrayContaining(specifiers));

    const modules = modulesOf(release);
    const [before, after] = [load(release), (currentModules ??= load(CURRENT))];

    expect(modules.flatMap((path) => apiBreaks(path, before(path), after(path)))).toEqual([]);
  });

  it("keep every gRPC method, field and enum value", async () => {
    const against = join(release.root, "proto/descriptors.binpb");

    const { ok, output } = await runToolAsync("buf", ["breaking", "--against", against]);

    // Version 0.1.0 had no go_package, without which protoc-gen-go fails. Nothing else may differ.
    const hadGoPackage = isSince(name, "88e20c3d");
    const findings = output.split("\n").filter((line) => line.startsWith("proto/"));
    expect(new Set(findings.map((line) => line.replace(/^[^ ]*:\d+:/, "")))).toEqual(
      new Set(hadGoPackage ? [] : ['File option "go_package" changed from "" to "coatcheck/v1".']),
    );
    expect(ok).toBe(hadGoPackage);
  });

  it("keep every command, argument, flag and choice, and require nothing new", async () => {
    currentCommands ??= commandsOf(CURRENT);
    const [before, after] = await Promise.all([commandsOf(release), currentCommands]);

    const breaks = before.flatMap(({ path, offers, demands }) => {
      const now = after.find((command) => command.path === path);
      return [
        ...missingFrom(now?.offers ?? [], offers).map((offer) => `${offer} was removed`),
        ...missingFrom(demands, now?.demands ?? []).map((demand) => `${demand} is now required`),
      ];
    });
    expect(before.map(({ path }) => path)).toContain("coatcheck sessions revoke");
    expect(breaks).toEqual([]);
  });

  it("keep every environment variable", () => {
    const offered = variablesOf(release);

    expect(offered).toContain("COATCHECK_REDIS_URL");
    expect(missingFrom(variablesOf(CURRENT), offered)).toEqual([]);
  });
});

function missingFrom(list: readonly string[], wanted: readonly string[]): string[] {
  return wanted.filter((item) => !list.includes(item));
}

/** Returns a lookup of the modules, resolved as a program that imports them would. */
function load(build: Build) {
  const specifiers = modulesOf(build);
  const path = join(build.root, "entry-points.ts");
  writeFileSync(path, specifiers.map((specifier) => `import "${specifier}";\n`).join(""));
  const program = createProgram(build, [path]);
  const checker = program.getTypeChecker();
  const imports = program.getSourceFile(path)?.statements.filter(ts.isImportDeclaration) ?? [];
  return (specifier: string) => {
    const node = imports[specifiers.indexOf(specifier)]?.moduleSpecifier;
    const symbol = node && checker.getSymbolAtLocation(node);
    if (symbol === undefined) throw new Error(`Cannot resolve ${specifier} in ${build.name}`);
    return { checker, symbol };
  };
}

async function commandsOf(build: Build): Promise<Command[]> {
  const hook = `--import=${join(import.meta.dirname, "support/print-commands.mjs")}`;
  async function definedFor(args: readonly string[]): Promise<Command[]> {
    const child = startProcess(process.execPath, [hook, build.cli, ...args]);
    return JSON.parse(await outputOf(child)) as Command[];
  }
  // The command line defines the options of only those commands that its arguments name.
  const names = (await definedFor([])).flatMap(({ path }) => path.split(" ").slice(1));
  return await definedFor(["help", ...names]);
}

/** The variables that the server's code names outside comments. */
function variablesOf(build: Build): string[] {
  const folder = join(build.root, "server/src");
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts"))
    .flatMap((path) => readFileSync(join(folder, path), "utf8").split("\n"))
    .filter((line) => !/^\s*(?:\/\/|\/?\*)/.test(line))
    .flatMap((line) => line.match(/\bCOATCHECK_[A-Z_]*[A-Z]\b/g) ?? []);
  return [...new Set(names)];
}
