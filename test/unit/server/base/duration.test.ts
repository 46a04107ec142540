import { formatDuration, parseDuration } from "#server/base/duration.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

describe("a duration", () => {
  it.each([
    ["0s", 0],
    ["500ms", 500],
    ["90s", 90_000],
    ["30m", 1_800_000],
    ["12h", 43_200_000],
    ["400d", 34_560_000_000],
  ])("%s is %d ms", (text, ms) => {
    expect(parseDuration(text)).toBe(ms);
    expect(formatDuration(ms)).toBe(text);
  });

  it.each([
    ["1h30m", 5_400_000],
    ["1h 30m", 5_400_000],
    ["30 min", 1_800_000],
    [" 2 Hours\n", 7_200_000],
    ["1.1s", 1100],
    ["1S", 1000],
    ["1w", 604_800_000],
    ["0", 0],
    ["PT30M", 1_800_000],
    ["P1DT12H", 129_600_000],
  ])("%j is %d ms", (text, ms) => {
    expect(parseDuration(text)).toBe(ms);
  });

  it.each([
    ...["", "1", "s", "-1s", "1s1s", "30m1h", "1h30", "1,5h", "1234567890s", "1__proto__"],
    ...["1M", "P1M", "1 month", "1y", "0.5ms", "P", "5m ago"],
  ])("is rejected if it is written as %j", (text) => {
    expect(parseDuration(text)).toBeNaN();
  });

  it("parses to the same value after it is formatted", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: 999_999_999 }), (ms) => {
        expect(parseDuration(formatDuration(ms))).toBe(ms);
      }),
    );
  });
});
