import { describe, expect, it } from "vitest";

import { summarize } from "../../../scripts/run-records.ts";

describe("the summary of a long run", () => {
  it("has Vitest's totals and the Redis version, without colours", () => {
    const output = [
      "Redis: Valkey 9.1.0, valkey-server on port 26695",
      " Test Files  1 failed | 90 passed (91)",
      "\u001B[2m      Tests \u001B[22m \u001B[31m2 failed\u001B[39m | 7 passed\u001B[90m (9)\u001B[39m",
    ].join("\n");

    expect(summarize(output)).toEqual({ totals: ["2 failed, 7 passed"], redis: "Valkey 9.1.0" });
  });

  it.for(["919 of 920 killed", "919 of 920 killed, 7 more not run within the time limit"])(
    "has the mutants' total %j, and no line of a single mutant",
    (total) => {
      const output = `killed    a mutant  a.ts  reports 1 of 2 killed\n\n${total}\n`;

      expect(summarize(output)).toEqual({ totals: [total] });
    },
  );
});
