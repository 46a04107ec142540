import { describe, expect, inject, it } from "vitest";

import { type Configuration, CONFIGURATIONS } from "./configurations.ts";
import { explore } from "./explore.ts";
import { missingPairs } from "./features.ts";

declare module "vitest" {
  interface ProvidedContext {
    /** If true, each configuration runs with its `deepScope`. */
    isModelDeep: boolean;
  }
}

/** Generous, because only a complete exploration proves anything, even on a slow machine. */
const TIMEOUT_MS = 3_600_000;

const EXPLORED = new Map<Configuration, ReturnType<typeof explore>>();

async function exploreOnce(configuration: Configuration): ReturnType<typeof explore> {
  const { scope, deepScope } = configuration;
  const effective = inject("isModelDeep")
    ? { ...configuration, scope: { ...scope, ...deepScope } }
    : configuration;
  const explored = EXPLORED.get(configuration) ?? explore(effective);
  EXPLORED.set(configuration, explored);
  return await explored;
}

describe("the model", () => {
  it.each(CONFIGURATIONS)(
    "holds every invariant in every state: $name",
    { timeout: TIMEOUT_MS },
    async (configuration) => {
      const { counterexample, states, transitions, depth, components } =
        await exploreOnce(configuration);

      process.stdout.write(
        `${configuration.name}: ${states} states, ${transitions} transitions, depth ${depth}, ` +
          `${counterexample === undefined ? "exhausted" : "not exhausted"} ` +
          `(client ${components.client}, authority ${components.authority})\n`,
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
