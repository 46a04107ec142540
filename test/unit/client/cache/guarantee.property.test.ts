import { describe, expect, it } from "vitest";

import { runBatch } from "../../../guarantee/schedules/batch.ts";
import { repetitions } from "../../../kit/random/scale.ts";
import { SEED } from "../../../kit/random/seed.ts";

const SCHEDULES = Number(process.env["COATCHECK_TEST_SCHEDULES"] ?? repetitions(40_000));
/** The minimum share of schedules in which each feature must occur. The rarest has 4 %. */
const SHARE_MIN = 0.02;

describe("the staleness guarantee", () => {
  // I1, I2, I3, I4, I10, I11, I12, I17, P-150, P-151, and S-28 for the events that a client receives.
  // They also apply to the entries that replayed signed sessions fill (P-163 to P-165).
  it("holds under every schedule", { timeout: 900_000 }, async () => {
    const { violation, tally } = await runBatch({ seed: SEED, schedules: SCHEDULES });

    process.stdout.write(`seed ${SEED}, ${SCHEDULES} schedules: ${JSON.stringify(tally)}\n`);
    if (violation !== undefined) throw new Error(`${violation.error}\n${violation.schedule}`);
    // Guards against a vacuous pass.
    for (const count of Object.values(tally)) expect(count).toBeGreaterThan(SCHEDULES * SHARE_MIN);
  });
});
