import { parseInstant } from "#server/base/instant.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

describe("parseInstant", () => {
  it.each([
    "2026-12-24T10:00:00Z",
    "2026-12-24t10:00z",
    " 2026-12-24 10:00:00 UTC\n",
    "2026-12-24T11:00:00.000+01:00",
    "2026-12-24T15:30:00+0530",
    "2026-12-24 05:00:00.000000-05",
    "2026-12-24T11:00+01:00[Europe/Berlin]",
    "2026-12-24 11:00:00.000000001 +0100 CET m=+0.001",
    "Thu, 24 Dec 2026 10:00:00 GMT",
    "Thu, 24 Dec 2026 11:00:00 +0100",
    "Thu, 24-Dec-2026 10:00:00 GMT",
    "Thu Dec 24 10:00:00 UTC 2026",
    "Thu Dec 24 11:00:00 +0100 2026",
    "Thu Dec 24 2026 11:00:00 GMT+0100 (Central European Standard Time)",
    "December 24, 2026 5:00 AM EST",
    "2026/12/24 10:00 UTC",
    "12/24/2026 10:00 UTC",
    "24.12.2026 10:00 UTC",
    "1798106400",
    "1798106400000",
    "1798106400000000",
    "1798106400000000000",
  ])("reads %j", (text) => {
    expect(parseInstant(text)).toEqual({ atMs: Date.UTC(2026, 11, 24, 10), hasZone: true });
  });

  it.each(["2026-12-03", "2026-12", "2026-12-03 00:00", "2026-12-03T24:00", "3 Dec 2026"])(
    "reads %j, which has no zone, as JavaScript does",
    (text) => {
      expect(parseInstant(text)).toEqual({ atMs: Date.parse(text), hasZone: false });
    },
  );

  it.each([
    ["04.01.2025 09:30", /ambiguous/],
    ["04/01/2025", /ambiguous/],
    ["2026-02-30", /day that does not exist/],
    ["2026-13-01T00:00Z", /day that does not exist/],
    ["29 Feb 2026", /day that does not exist/],
    ["2026-12-03T25:00Z", /time of day/],
    ["2026-12-03 10:00 IST", /unknown time zone/],
    ...[
      "",
      "2026",
      "3600",
      "04.01.25",
      "Dec 24",
      "room 12 2026",
      "20261224103000",
      "2026-12-03 10",
    ].map((text): [string, RegExp] => [text, /not a date/]),
  ])("refuses %j", (text, why) => {
    expect(() => parseInstant(text)).toThrow(why);
  });

  it("reads every form that a Date prints", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1e9, max: 4e9 }), (seconds) => {
        const date = new Date(seconds * 1000);
        for (const text of [date.toISOString(), date.toUTCString(), date.toString()]) {
          expect(parseInstant(text).atMs).toBe(seconds * 1000);
        }
      }),
    );
  });
});
