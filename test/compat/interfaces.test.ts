// A release's gRPC contract, command line and variables remain, and nothing new is required. The lists
// come from the release itself, so regenerating a baseline cannot satisfy these tests.

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { runToolAsync } from "../../scripts/run-tool.ts";
import { startProcess } from "../kit/process/child.ts";
import { Build, CURRENT, outputOf } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

interface Command {
  readonly path: string;
  readonly offers: readonly string[];
  readonly demands: readonly string[];
}

let currentCommands: Promise<Command[]> | undefined;

describe.each(SUPPORTED)("the interfaces of release $name", ({ name }) => {
  const release = new Build(name);

  it("keep every gRPC method, field and enum value", async () => {
    const against = join(release.root, "proto/descriptors.binpb");

    const { ok, output } = await runToolAsync("buf", ["breaking", "--against", against]);

    expect(ok, output).toBe(true);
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
