import { LossReport } from "#server/store/redis/failover/loss-report.ts";
import { describe, expect, it } from "vitest";

import { CollectedLog } from "../../../../../kit/telemetry/collected-log.ts";
import { ManualClock } from "../../../../../kit/time/manual-clock.ts";

describe("the logging of timeline changes", () => {
  it("writes one line for all partitions with the same finding", () => {
    const clock = new ManualClock();
    const log = new CollectedLog();
    const report = new LossReport(clock, log);

    for (const partition of [3, 4, 3]) report.record(partition, "elsewhere");
    report.record(5, "restored");
    report.record(6, "unfollowed");
    clock.advance(1_000);

    expect(log.entries.map(({ level, fields }) => [level, fields])).toEqual([
      ["warn", { history: "elsewhere", partitions: "3 4" }],
      ["warn", { history: "restored", partitions: "5" }],
      ["info", { history: "unfollowed", partitions: "6" }],
    ]);
  });

  it("counts lost and replayed events under the keys that log queries use", () => {
    const clock = new ManualClock();
    const log = new CollectedLog();
    const report = new LossReport(clock, log);

    report.recordReplay({ lost: 2, replayed: 1 });
    report.recordReplay({ lost: 3, replayed: 2 });
    clock.advance(1_000);

    expect(log.entries.map(({ fields }) => fields)).toEqual([{ lost: 5, said: 3 }]);
  });

  it("writes nothing if a log continues or is new", () => {
    const clock = new ManualClock();
    const log = new CollectedLog();
    const report = new LossReport(clock, log);

    report.record(3, "");
    report.record(3, "begun");
    clock.advance(1_000);

    expect(log.entries).toEqual([]);
    expect(clock.timerCount).toBe(0);
  });
});
