import { describe } from "vitest";

import type { ContractOptions, CreateHarness } from "../../fixtures/store-harness.js";
import { describeLog } from "./cases/pull-revocations.js";
import { contractCases } from "./world.js";

/** Tests the contract of every revocation log. */
export function describeRevocationLog(
  name: string,
  createHarness: CreateHarness,
  options: ContractOptions = {},
): void {
  describe(`the revocation log: ${name}`, () => {
    describeLog(contractCases(createHarness, options));
  });
}
