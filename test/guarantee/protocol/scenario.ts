import { readdirSync } from "node:fs";
import { join } from "node:path";

/*
 * A scenario follows the data-driven tests of etcd-io/raft. Each step has a directive, optional
 * body lines, `----`, and the expected output up to a blank line. Lines that start with `#` are
 * comments. docs/protocol/conformance.md has the grammar.
 */

export interface Step {
  /** The directive's line number, starting at 1. */
  readonly line: number;
  readonly directive: string;
  readonly body: readonly string[];
}

export interface Scenario {
  /** The labels of the rules that the scenario tests, such as `P-07`. */
  readonly rules: readonly string[];
  readonly steps: readonly Step[];
  /** The comments and blank lines before each step. The last entry follows the last step. */
  readonly between: readonly (readonly string[])[];
}

const END_OF_INPUT = "----";

export function parseScenario(text: string): Scenario {
  const lines = text.replace(/\n$/, "").split("\n");
  const steps: Step[] = [];
  const between: string[][] = [[]];
  for (let at = 0; at < lines.length; at += 1) {
    const line = lines[at] ?? "";
    if (line === "" || line.startsWith("#")) {
      between.at(-1)?.push(line);
      continue;
    }
    const end = lines.indexOf(END_OF_INPUT, at);
    const blank = lines.indexOf("", at);
    const after = blank < 0 ? lines.length : blank;
    if (end < 0 || end > after) {
      throw new Error(`Line ${at + 1} has no ${END_OF_INPUT} after it: ${line}`);
    }
    const body = lines.slice(at + 1, end).map((each) => each.trim());
    steps.push({ line: at + 1, directive: line, body });
    between.push([]);
    at = after - 1;
  }
  const head = (between[0] ?? []).map((line) => line.replace(/^# ?/, ""));
  return {
    rules: head
      .filter((line) => line.startsWith("Rules:"))
      .flatMap((line) => line.match(/P-\d+/g) ?? []),
    steps,
    between,
  };
}

/** Serializes a scenario with the actual outputs in place of the expected ones. */
export function formatScenario(
  scenario: Scenario,
  outputs: readonly (readonly string[])[],
): string {
  const lines = scenario.steps.flatMap(({ directive, body }, index) => [
    ...(scenario.between[index] ?? []),
    directive,
    ...body.map((line) => `  ${line}`),
    END_OF_INPUT,
    ...(outputs[index] ?? []),
  ]);
  return [...lines, ...(scenario.between.at(-1) ?? [])].join("\n").trimEnd().concat("\n");
}

/** Lists the scenario files. `name` is the path under `scenarios/`, as the manual cites it. */
export function scenarioFiles(): readonly { readonly name: string; readonly path: string }[] {
  const directory = join(import.meta.dirname, "scenarios");
  return readdirSync(directory, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".txt"))
    .sort()
    .map((name) => ({ name, path: join(directory, name) }));
}
