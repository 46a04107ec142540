import { readEnvironment } from "#server/configuration/environment/read-environment.ts";
import { describe, expect, it } from "vitest";

function read(variables: Readonly<Record<string, string>>) {
  const environment = Object.entries(variables).map(
    ([name, value]) => [`COATCHECK_REDIS_${name}`, value] as const,
  );
  return readEnvironment(Object.fromEntries(environment)).redisSafety;
}

describe("the variables for the checks of Redis", () => {
  it.each([
    [{ REPLICAS: "0" }, { total: 0, required: 0, maxLagMs: 3_000 }],
    [{ REPLICAS: "2" }, { total: 2, required: 2, maxLagMs: 3_000 }],
    [
      { REPLICAS: "2", MIN_REPLICAS: "1", MAX_LAG: "10" },
      { total: 2, required: 1, maxLagMs: 10_000 },
    ],
    [
      { REPLICAS: "1", MAX_LAG: "1500ms" },
      { total: 1, required: 1, maxLagMs: 1_500 },
    ],
    [
      { REPLICAS: "1", TEMPORARY_REPLICAS: "1" },
      { total: 1, required: 1, maxLagMs: 3_000, temporary: 1 },
    ],
    [
      { REPLICAS: "1", TEMPORARY_REPLICAS: "0" },
      { total: 1, required: 1, maxLagMs: 3_000 },
    ],
  ])("read %j as %j", (variables, replicas) => {
    expect(read(variables).replicas).toEqual(replicas);
  });

  it("read a list of skipped checks", () => {
    expect(read({ SKIP_CHECKS: "version, clock" }).skippedChecks).toEqual(["version", "clock"]);
  });

  it.each([
    ["REPLICAS", { REPLICAS: "" }],
    ["REPLICAS", { REPLICAS: "-1" }],
    ["REPLICAS", { REPLICAS: "101" }],
    ["MIN_REPLICAS", { REPLICAS: "1", MIN_REPLICAS: "0" }],
    ["MIN_REPLICAS", { REPLICAS: "1", MIN_REPLICAS: "2" }],
    ["MIN_REPLICAS", { MIN_REPLICAS: "1" }],
    ["MAX_LAG", { MAX_LAG: "3s" }],
    ["MAX_LAG", { REPLICAS: "1", MAX_LAG: "999ms" }],
    ["MAX_LAG", { REPLICAS: "1", MAX_LAG: "3000" }],
    ["TEMPORARY_REPLICAS", { TEMPORARY_REPLICAS: "1" }],
    ["TEMPORARY_REPLICAS", { REPLICAS: "1", TEMPORARY_REPLICAS: "2" }],
    ["MIN_REPLICAS", { REPLICAS: "2", MIN_REPLICAS: "1", TEMPORARY_REPLICAS: "1" }],
    ["DURABILITY", { DURABILITY: "asynchronous" }],
    ["DURABILITY", { DURABILITY: "synchronous", URL: "redis+sentinel://a,b/main" }],
    ["REPLICAS", { DURABILITY: "synchronous", REPLICAS: "1" }],
    ["SKIP_CHECKS", { SKIP_CHECKS: "version,replicas" }],
  ])("refuse %s in %j", (name, variables) => {
    expect(() => read(variables)).toThrow(`Cannot set COATCHECK_REDIS_${name} to`);
  });
});

describe("the variables for the vote", () => {
  const REDIS = { COATCHECK_REDIS_URL: "redis://127.0.0.1" };

  it.each([
    ["0", 0],
    ["coatcheck-authority-2", 2],
    ["3", undefined],
    ["coatcheck-authority-10", undefined],
  ])("read the name %s as voter %s", (name, voter) => {
    const { redisSafety } = readEnvironment({ ...REDIS, COATCHECK_VOTER: name });

    expect(redisSafety.voter).toBe(voter);
    expect(redisSafety.needsVotes).toBeUndefined();
  });

  it.each([
    { ...REDIS, COATCHECK_VOTER: "a" },
    { ...REDIS, COATCHECK_VOTER: "-1" },
    { ...REDIS, COATCHECK_REQUIRE_VOTES: "maybe" },
    { COATCHECK_VOTER: "0" },
    { COATCHECK_REQUIRE_VOTES: "1" },
  ])("reject %j", (environment) => {
    expect(() => readEnvironment(environment)).toThrow(Object.keys(environment).at(-1));
  });
});
