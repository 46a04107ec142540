import { subjectPerPartition } from "#server/cli/probe/issuer.ts";
import { evaluateRound, GrantedBound, measure } from "#server/cli/probe/round.ts";
import { PARTITION_COUNT, subjectPartition } from "#server/session/partition.ts";
import { describe, expect, it } from "vitest";

const REVOKED = { sentAtMs: 1_000, respondedAtMs: 1_010 };

describe("the time for which a cache accepted a revoked session", () => {
  it("is measured from both the revoke response and the revoke request", () => {
    expect(measure({ acceptedAtMs: 1_500, memory: "knows" }, REVOKED)).toEqual({
      stalenessMs: 490,
      latencyMs: 500,
      isAccepting: false,
    });
  });

  it("is 0 if the cache saw the revocation and last accepted before the request", () => {
    expect(measure({ acceptedAtMs: 999, memory: "knows" }, REVOKED)).toMatchObject({
      stalenessMs: 0,
      latencyMs: 0,
    });
  });

  it("is unknown if the cache had dropped the session before it was revoked", () => {
    expect(measure({ acceptedAtMs: 999, memory: "silent" }, REVOKED)).toHaveProperty("why");
    expect(measure({ acceptedAtMs: 1_000, memory: "silent" }, REVOKED)).toHaveProperty("latencyMs");
  });
});

describe("the result of a round", () => {
  function measurement(stalenessMs: number): Parameters<typeof evaluateRound>[0][number] {
    return { target: "a", stalenessMs, latencyMs: stalenessMs + 10, isAccepting: false };
  }
  const unreachable = { target: "b", why: "away" };

  it.each([
    ["within", [measurement(0), measurement(3_000)]],
    ["exceeded", [measurement(0), measurement(3_000.1)]],
    ["unknown", [measurement(0), unreachable]],
    ["exceeded", [unreachable, measurement(3_001)]],
  ])("is %s", (result, instances) => {
    expect(evaluateRound(instances, 3_000).result).toBe(result);
  });
});

describe("the staleness bound that the authority grants", () => {
  it("applies at once if it rises, and after older leases have expired if it falls", () => {
    const bound = new GrantedBound();

    expect(bound.record(3_000, 0)).toBe(3_000);
    expect(bound.record(10_000, 1_000)).toBe(10_000);
    expect(bound.record(1_000, 2_000)).toBe(10_000);
    expect(bound.record(1_000, 12_500)).toBe(10_000);
    expect(bound.record(1_000, 12_501)).toBe(1_000);
    expect(bound.record(1_000, 12_600)).toBe(1_000);
  });

  it("restarts the wait for a lower bound if it rose again in between", () => {
    const bound = new GrantedBound();
    bound.record(3_000, 0);
    bound.record(1_000, 1_000);
    bound.record(3_000, 2_000);

    expect(bound.record(1_000, 5_000)).toBe(3_000);
  });
});

describe("the subjects of a probe", () => {
  it("are in all partitions, one in each", () => {
    const partitions = subjectPerPartition("acme", "probe").map((name) =>
      subjectPartition("acme", name),
    );

    expect(partitions.sort((a, b) => a - b)).toEqual([...Array(PARTITION_COUNT).keys()]);
  });
});
