import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../fixtures/store-harness.js";
import { describeLog } from "./facts/pull-revocations.js";
import { factsOf } from "./world.js";

/** Tests the facts of every revocation log. */
export function describeRevocationLog(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the revocation log: ${name}`, () => {
    describeLog(factsOf(createHarness, options));
  });
}
