import { randomUUID } from "node:crypto";

import { ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment(PRODUCTION_TIMING).startAuthority();

beforeEach(() => {
  subject = randomUUID();
});

describe("GetStats", () => {
  it("returns the deployment id before any client watches", async () => {
    const { deploymentId, watchers, syncs } = await api.stats();

    expect({ watchers, syncs }).toEqual({ watchers: 0, syncs: 0n });
    expect(deploymentId).toMatch(/^[0-9A-Za-z]{22}$/);
  });

  it("counts every validation, including each item of a batch", async () => {
    const before = await api.stats();
    const { token } = await api.create({ subject });
    await api.validate(token);
    await api.batch([{ token }, { token: "nonsense" }]);

    const after = await api.stats();

    function count(stats: typeof after, outcome: ValidationOutcome) {
      return stats.outcomes.find((entry) => entry.outcome === outcome)?.count ?? 0n;
    }
    expect(count(after, ValidationOutcome.VALID) - count(before, ValidationOutcome.VALID)).toBe(2n);
    expect(
      count(after, ValidationOutcome.MALFORMED) - count(before, ValidationOutcome.MALFORMED),
    ).toBe(1n);
    expect(after.sessionsCreated - before.sessionsCreated).toBe(1n);
    expect(after).toMatchObject({ maxStaleness: { seconds: 3n } });
    expect(after.heads).toHaveLength(16);
  });
});
