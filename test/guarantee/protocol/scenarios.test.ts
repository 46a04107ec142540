import { readFileSync, writeFileSync } from "node:fs";

import { describe, expect, it } from "vitest";

import { AuthorityRunner } from "./authority-runner.ts";
import { ClientRunner } from "./client-runner.ts";
import { Directive } from "./notation.ts";
import {
  formatScenario,
  parseScenario,
  type Scenario,
  scenarioFiles,
  type Step,
} from "./scenario.ts";
import { ServerRunner } from "./server-runner.ts";
import { ServiceRunner } from "./service-runner.ts";

/*
 * Runs every scenario against the real code and compares the output. With COATCHECK_TEST_REWRITE=1
 * it writes the actual output into the files instead, so review the diff before you commit it.
 */

const IS_REWRITING = process.env["COATCHECK_TEST_REWRITE"] === "1";

interface Runner {
  run(
    directive: Directive,
    body: readonly string[],
  ): readonly string[] | Promise<readonly string[]>;
  close?(): Promise<void>;
}

async function startRunner(directive: Directive): Promise<Runner> {
  switch (directive.verb) {
    case "client":
      return new ClientRunner(directive);
    case "service":
      return new ServiceRunner(directive);
    case "replica":
      return await ServerRunner.start(directive);
    case "authority":
      return new AuthorityRunner(directive);
    default:
      throw directive.error("a scenario begins with client, service, replica or authority");
  }
}

async function runScenario(scenario: Scenario): Promise<readonly (readonly string[])[]> {
  const [first, ...others] = scenario.steps;
  if (first === undefined) throw new Error("The scenario has no steps");
  const runner = await startRunner(new Directive(first.directive));
  const outputs: (readonly string[])[] = [["ready"]];
  try {
    for (const step of others) outputs.push(await runStep(runner, step));
  } finally {
    await runner.close?.();
  }
  return outputs;
}

async function runStep(runner: Runner, step: Step): Promise<readonly string[]> {
  try {
    return await runner.run(new Directive(step.directive), step.body);
  } catch (error) {
    throw new Error(`Line ${step.line} failed`, { cause: error });
  }
}

describe("the scenario", () => {
  it.for(scenarioFiles())("$name", async ({ path }) => {
    const text = readFileSync(path, "utf8");
    const scenario = parseScenario(text);
    const actual = formatScenario(scenario, await runScenario(scenario));
    if (IS_REWRITING) writeFileSync(path, actual);
    else expect(actual).toBe(text);
  });
});
