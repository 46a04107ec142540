import { subjectsOf } from "#server/cli/probe/issuer.js";
import { GrantedBound, judgeRound, measure } from "#server/cli/probe/round.js";
import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.js";
import { describe, expect, it } from "vitest";

const REVOKED = { sentAtMs: 1_000, answeredAtMs: 1_010 };

describe("the time for which an instance accepted", () => {
  it("lies between that since the OK and that since the sending", () => {
    expect(measure({ acceptedAtMs: 1_500, memory: "knows" }, REVOKED)).toEqual({
      stalenessMs: 490,
      latencyMs: 500,
      isAccepting: false,
    });
  });

  it("is 0 where memory heard of it before the revoker did", () => {
    expect(measure({ acceptedAtMs: 999, memory: "knows" }, REVOKED)).toMatchObject({
      stalenessMs: 0,
      latencyMs: 0,
    });
  });

  it("is not known where memory had forgotten the session before it was revoked", () => {
    expect(measure({ acceptedAtMs: 999, memory: "silent" }, REVOKED)).toHaveProperty("why");
    expect(measure({ acceptedAtMs: 1_000, memory: "silent" }, REVOKED)).toHaveProperty("latencyMs");
  });
});

describe("the result of a round", () => {
  function after(stalenessMs: number): Parameters<typeof judgeRound>[0][number] {
    return { target: "a", stalenessMs, latencyMs: stalenessMs + 10, isAccepting: false };
  }
  const away = { target: "b", why: "away" };

  it.each([
    ["within", [after(0), after(3_000)]],
    ["exceeded", [after(0), after(3_000.1)]],
    ["unknown", [after(0), away]],
    ["exceeded", [away, after(3_001)]],
  ])("is %s", (result, instances) => {
    expect(judgeRound(instances, 3_000).result).toBe(result);
  });
});

describe("the bound that the authority tells", () => {
  it("holds at once where it is higher, and once no older lease is left where it is lower", () => {
    const told = new GrantedBound();

    expect(told.record(3_000, 0)).toBe(3_000);
    expect(told.record(10_000, 1_000)).toBe(10_000);
    expect(told.record(1_000, 2_000)).toBe(10_000);
    expect(told.record(1_000, 12_500)).toBe(10_000);
    expect(told.record(1_000, 12_501)).toBe(1_000);
    expect(told.record(1_000, 12_600)).toBe(1_000);
  });

  it("waits again where it was higher in between", () => {
    const told = new GrantedBound();
    told.record(3_000, 0);
    told.record(1_000, 1_000);
    told.record(3_000, 2_000);

    expect(told.record(1_000, 5_000)).toBe(3_000);
  });
});

describe("the subjects of a probe", () => {
  it("are in all partitions, one in each", () => {
    const partitions = subjectsOf("acme", "probe").map((name) => subjectPartition("acme", name));

    expect(partitions.sort((a, b) => a - b)).toEqual([...Array(PARTITION_COUNT).keys()]);
  });
});
