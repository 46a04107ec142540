import { expect, it } from "vitest";

import { print } from "../../../kit/process/print.js";
import { repetitions } from "../../../kit/random/scale.js";
import { openSharedContext } from "./context.js";
import { HOUR, programs } from "./program.js";
import { search } from "./search.js";

const STEPS = Number(process.env["COATCHECK_TEST_STEPS"] ?? repetitions(8_000));

it.for([
  ["express-session", "sequential", 0.3],
  ["express-session", "overlapping", 0.46],
  ["express", "overlapping", 0.08],
  ["fastify", "overlapping", 0.08],
  ["fetch", "overlapping", 0.08],
] as const)(
  "finds no fault of the %s adapter in %s programs",
  { timeout: HOUR },
  async ([adapter, schedule, share]) => {
    const limits = { steps: STEPS * share, compares: schedule === "sequential" };
    const { failures, counts } = await search(
      await openSharedContext(),
      programs(adapter, schedule),
      limits,
    );

    if (process.env["COATCHECK_TEST_STEPS"] !== undefined) {
      print(
        `${adapter}, ${schedule}:\n${Object.entries(counts)
          .map(([name, count]) => `  ${count} ${name}`)
          .join("\n")}`,
      );
    }
    expect(failures).toEqual([]);
  },
);
