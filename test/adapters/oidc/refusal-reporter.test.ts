import { refusalReporter } from "#client/oidc/refusal-reporter.ts";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../kit/time/manual-clock.ts";

const GARBAGE = { kind: "invalid", cause: "the token is not a signed JWT" } as const;
const EXPIRED = { kind: "invalid", cause: "the token has expired" } as const;

function fail(): never {
  throw new Error("The log is closed");
}

describe("the reports of refused logouts", () => {
  it("count a flood, hide no other cause, and resume after a minute", () => {
    const clock = new ManualClock();
    const logged: unknown[] = [];
    const report = refusalReporter({ info: fail, warn: (_, fields) => logged.push(fields) }, clock);

    for (let sent = 0; sent < 1_000; sent += 1) report(GARBAGE);
    report(EXPIRED);
    clock.advance(60_000);
    report(GARBAGE);

    expect(logged).toEqual([
      ...Array.from({ length: 10 }, () => GARBAGE),
      EXPIRED,
      { ...GARBAGE, repeats: 990 },
      GARBAGE,
    ]);
  });

  it.each([
    ["is no logger", undefined, 2],
    ["is a logger that throws", { info: fail, warn: fail }, 11],
  ])("are process warnings if there %s", async (_, logger, refusals) => {
    const clock = new ManualClock();
    const report = refusalReporter(logger, clock);

    for (let sent = 0; sent < refusals; sent += 1) report(GARBAGE);
    expect(String(await new Promise((resolve) => process.once("warning", resolve)))).toMatch(
      /not a signed JWT$/,
    );
    await new Promise(setImmediate);
    clock.advance(60_000);

    expect(String(await new Promise((resolve) => process.once("warning", resolve)))).toMatch(
      /JWT \(1 more in a minute\)$/,
    );
  });
});
