import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../kit/store-harness.js";
import { describeLogAgeing } from "./cases/age-log.js";
import { describeLog } from "./cases/pull-revocations.js";
import { contractCases } from "./world.js";

/** Registers the tests that every implementation of the revocation log must pass. */
export function describeRevocationLog(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the revocation log: ${name}`, () => {
    describeLog(contractCases(createHarness, options));
    describeLogAgeing(contractCases(createHarness, options));
  });
}
