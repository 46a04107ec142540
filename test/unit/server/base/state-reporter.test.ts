import { type ReportedState, StateReporter } from "#server/base/state-reporter.ts";
import { beforeEach, describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";

describe("StateReporter", () => {
  let clock: ManualClock;
  let reports: ReportedState[];
  let reporter: StateReporter;

  beforeEach(() => {
    clock = new ManualClock();
    reports = [];
    reporter = new StateReporter(clock, (state) => reports.push(state));
  });

  /** Formats each report as the problem and its duration. */
  function lines(): readonly string[] {
    return reports.map(({ problem, problemMs }) => `${problem ?? "well"} ${problemMs}`);
  }

  it("reports each change once, with the duration of the problem", () => {
    clock.advance(40);
    reporter.record(undefined);
    reporter.record(undefined);
    clock.advance(5_000);
    reporter.record("away");
    clock.advance(20_000);
    reporter.record("away");
    reporter.record("locked");
    clock.advance(1_000);
    reporter.record(undefined);

    expect(lines()).toEqual(["well 40", "away 0", "locked 20000", "well 21000"]);
  });

  it("measures the first problem from the creation of the reporter", () => {
    clock.advance(500);
    reporter.record("away");

    expect(lines()).toEqual(["away 500"]);
  });

  it("repeats a continuing problem every minute, and never repeats a healthy state", () => {
    reporter.record("away");
    for (let second = 0; second < 150; second += 1) {
      clock.advance(1_000);
      reporter.record("away");
    }
    reporter.record(undefined);
    clock.advance(600_000);
    reporter.record(undefined);

    expect(lines()).toEqual(["away 0", "away 60000", "away 120000", "well 150000"]);
    expect(reports.map(({ isRepeat }) => isRepeat)).toEqual([false, true, true, false]);
  });

  it("reports a flapping state five times and then every 15 s, with the number of suppressed changes", () => {
    for (let change = 0; change < 610; change += 1) {
      reporter.record(change % 2 === 0 ? "away" : undefined);
      clock.advance(100);
    }

    // Just over a minute of flapping gives a burst of five reports, and then four more.
    expect(reports).toHaveLength(9);
    const suppressed = reports.reduce((sum, { changesUntold }) => sum + changesUntold, 0);
    expect(suppressed + reports.length).toBeGreaterThan(400);
  });

  /**
   * Notes alternating states without a pause. The first is a problem, so an even count ends
   * healthy.
   */
  function flap(changes: number): void {
    for (let change = 0; change < changes; change += 1) {
      reporter.record(change % 2 === 0 ? "away" : undefined);
    }
  }

  it("reports the last suppressed change later, even without another call of record()", () => {
    flap(6);
    expect(reports.at(-1)?.problem).toBe("away");

    clock.advance(15_000);

    expect(reports).toHaveLength(6);
    expect(reports.at(-1)).toMatchObject({ problem: undefined, changesUntold: 0 });
  });

  it("later reports suppressed changes that cancelled each other out, with their number", () => {
    flap(7);
    expect(reports).toHaveLength(5);

    clock.advance(15_000);

    expect(reports).toHaveLength(6);
    expect(reports.at(-1)).toMatchObject({ problem: "away", isRepeat: true, changesUntold: 1 });
  });

  it("excludes the rate limit's delay from the reported duration of a problem", () => {
    flap(5);
    clock.advance(2_000);
    reporter.record(undefined);

    clock.advance(60_000);

    expect(lines().at(-1)).toBe("well 2000");
  });

  it("reports nothing and leaves no timer after stop()", () => {
    flap(6);

    reporter.stop();
    expect(clock.timerCount).toBe(0);
    reporter.record("away");
    clock.advance(60_000);

    expect(reports).toHaveLength(5);
  });
});
