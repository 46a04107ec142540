import { describe, expect, inject, it } from "vitest";

import { type Configuration, CONFIGURATIONS } from "./configurations.js";
import { explore } from "./explore.js";
import { missingPairs } from "./features.js";

declare module "vitest" {
  interface ProvidedContext {
    /** True: every configuration is tried with what there is more of when there is time. */
    isModelDeep: boolean;
  }
}

/** A slow machine takes its time; a run that finds nothing has to come to its end. */
const TIMEOUT_MS = 3_600_000;

const EXPLORED = new Map<Configuration, ReturnType<typeof explore>>();

/** Tries everything in a configuration, once for all tests. */
async function exploreOnce(configuration: Configuration): ReturnType<typeof explore> {
  const { scope, deeper } = configuration;
  const whole = inject("isModelDeep")
    ? { ...configuration, scope: { ...scope, ...deeper } }
    : configuration;
  const explored = EXPLORED.get(configuration) ?? explore(whole);
  EXPLORED.set(configuration, explored);
  return await explored;
}

describe("the model", () => {
  it.each(CONFIGURATIONS)(
    "keeps every promise in every state: $name",
    { timeout: TIMEOUT_MS },
    async (configuration) => {
      const { counterexample, states, transitions, depth, parts } =
        await exploreOnce(configuration);

      process.stdout.write(
        `${configuration.name}: ${states} states, ${transitions} transitions, depth ${depth}, ` +
          `${counterexample === undefined ? "exhausted" : "not exhausted"} ` +
          `(client ${parts.client}, authority ${parts.authority})\n`,
      );
      expect(counterexample?.join("\n")).toBeUndefined();
    },
  );

  it("has each pair of features together in a run", { timeout: TIMEOUT_MS }, async () => {
    const runs: number[] = [];
    for (const configuration of CONFIGURATIONS) {
      runs.push(...(await exploreOnce(configuration)).runs);
    }

    expect(missingPairs(runs)).toEqual([]);
  });
});
