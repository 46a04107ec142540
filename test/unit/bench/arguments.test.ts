import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import {
  formatSelection,
  helpText,
  parseArguments,
  selectionFor,
} from "../../../bench/runner/arguments.js";
import { findScenarios, loadScenario } from "../../../bench/runner/run-scenario.js";
import { ROOT } from "../../kit/process/child.js";

const { scripts } = JSON.parse(readFileSync(`${ROOT}package.json`, "utf8")) as {
  scripts: Record<string, string>;
};
// Loading every scenario can take longer than the timeout of a test.
await Promise.allSettled(findScenarios([]).map(loadScenario));

/** Parses an npm script's own arguments, followed by those in `command`. */
async function parse(command: string) {
  const [script = "", ...args] = command.split(" ");
  const words = scripts[script]?.split(" ") ?? [];
  return await parseArguments([...words.slice(words.indexOf("bench/run.ts") + 1), ...args]);
}

describe("the benchmark command", () => {
  it.each(findScenarios([]))("finds a scenario in the file %s", async (name) => {
    expect(await loadScenario(name)).toHaveProperty("run");
  });

  it("lists parts and options in its help", async () => {
    expect(await helpText(findScenarios([]))).toMatch(/--kills \[VALUE\].*lists-tls/s);
  });

  it.each([
    ["bench validate subject --quick", "server/validate; store/subject"],
    ["bench:scripts", "store/blocking"],
    ["bench:flood batches lists-tls", "server/flood batches lists-tls"],
    ["bench:fsync --kills 1000", "durability/fsync --kills 1000"],
    ["bench:fsync --kills", "durability/fsync --kills 20"],
    ["bench:failover --rounds 5 --no-journal", "durability/failover --rounds 5 --no-journal"],
    ["bench:journal restores", "durability/journal restores"],
    [
      "bench:rivals --races 9 --watch 2",
      "compare/logout-race --races 9; compare/lost-store --watch 2",
    ],
  ])("runs `%s` as %s", async (command, expected) => {
    const { positionals, selection } = await parse(command);
    const runs = findScenarios(positionals).map(async (name) =>
      `${name} ${formatSelection(await selectionFor(name, selection))}`.trim(),
    );

    expect((await Promise.all(runs)).join("; ")).toBe(expected);
  });

  it("takes a directory for the capacity tables", async () => {
    expect(await parse("bench:capacity out")).toMatchObject({
      values: { capacity: true },
      positionals: ["out"],
    });
  });

  it.each([
    ["bench:flood batches typo", 'Unexpected argument "typo"'],
    ["bench:memory --kills 5", "Unknown option '--kills'"],
  ])("rejects `%s`", async (command, message) => {
    await expect(parse(command)).rejects.toThrow(message);
  });
});
