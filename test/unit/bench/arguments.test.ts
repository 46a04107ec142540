import { describe, expect, it } from "vitest";

import {
  formatSelection,
  helpText,
  parseArguments,
  selectionFor,
} from "../../../bench/runner/arguments.ts";
import { findScenarios, loadScenario, withOptions } from "../../../bench/runner/run-scenario.ts";

// Loading every scenario can take longer than the timeout of a test.
await Promise.allSettled(findScenarios([]).map(loadScenario));

async function parse(command: string) {
  return await parseArguments(command.split(" "));
}

describe("the benchmark command", () => {
  it.each(findScenarios([]))("finds a scenario in the file %s", async (name) => {
    expect(await loadScenario(name)).toHaveProperty("run");
  });

  it("lists parts and options in its help", async () => {
    expect(await helpText(findScenarios([]))).toMatch(/--kills \[VALUE\].*lists-tls/s);
  });

  it.each([
    ["validate subject --quick", "server/validate; store/subject"],
    ["store/blocking", "store/blocking"],
    ["server/flood batches lists-tls", "server/flood batches lists-tls"],
    ["durability/fsync --kills 1000", "durability/fsync --kills 1000"],
    ["durability/fsync --kills", "durability/fsync --kills 20"],
    ["durability/failover --rounds 5 --no-journal", "durability/failover --rounds 5 --no-journal"],
    ["durability/journal restores", "durability/journal restores"],
    ["compare --races 9 --watch 2", "compare/logout-race --races 9; compare/lost-store --watch 2"],
  ])("runs `%s` as %s", async (command, expected) => {
    const { positionals, selection } = await parse(command);
    const runs = findScenarios(positionals).map(async (name) =>
      `${name} ${formatSelection(await selectionFor(name, selection))}`.trim(),
    );

    expect((await Promise.all(runs)).join("; ")).toBe(expected);
  });

  it("replaces a scenario's sizes by the options, which must be positive numbers", () => {
    const sizes = { users: 10, rate: 20 };

    expect(withOptions({ options: { users: "3" } }, sizes)).toEqual({ users: 3, rate: 20 });
    expect(() => withOptions({ options: { rate: "fast" } }, sizes)).toThrow("--rate needs");
  });

  it("takes a directory for the capacity tables", async () => {
    expect(await parse("--capacity out")).toMatchObject({
      values: { capacity: true },
      positionals: ["out"],
    });
  });

  it.each([
    ["server/flood batches typo", 'Unexpected argument "typo"'],
    ["store/memory --kills 5", "Unknown option '--kills'"],
  ])("rejects `%s`", async (command, message) => {
    await expect(parse(command)).rejects.toThrow(message);
  });
});
