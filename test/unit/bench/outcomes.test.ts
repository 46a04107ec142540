import { connect } from "#server/cli/common/connection.ts";
import {
  checkNoRepeats,
  checkOutcomes,
  checkStatuses,
  hasOnlyRefusals,
  readCounts,
} from "#server/cli/load/outcomes.ts";
import { describe, expect, it } from "vitest";

import { closedLoop } from "../../../bench/load/closed-loop.ts";
import { validateRequests } from "../../../bench/load/requests.ts";
import { seedSessions } from "../../../bench/runner/seed.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

function outcomeCheck(observed: Partial<Parameters<typeof checkOutcomes>[0]>): () => void {
  return () => {
    checkOutcomes({
      before: { VALID: 5, REVOKED: 1 },
      after: {},
      expected: { VALID: 10 },
      ...observed,
    });
  };
}

describe("the outcome check of a load test", () => {
  it("requires the expected counters to rise by the exact amount, and no other counter to rise", () => {
    expect(outcomeCheck({ after: { VALID: 15, REVOKED: 1 } })).not.toThrow();
    expect(outcomeCheck({ after: { VALID: 14 } })).toThrow("VALID rose by 9 instead of 10");
    expect(outcomeCheck({ after: { VALID: 16 } })).toThrow("VALID rose by 11");
    expect(outcomeCheck({ after: { VALID: 15, MALFORMED: 1 } })).toThrow("MALFORMED rose by 1");
    expect(outcomeCheck({ before: {} })).toThrow("VALID rose by 0");
  });

  it("tolerates failed calls that the authority counted, but not malformed tokens", () => {
    expect(outcomeCheck({ hasFailures: true, after: { VALID: 16 } })).not.toThrow();
    expect(outcomeCheck({ hasFailures: true, after: { VALID: 16, MALFORMED: 1 } })).toThrow(
      "MALFORMED",
    );
  });

  it("accepts higher counts on a shared authority, but not lower counts", () => {
    expect(outcomeCheck({ isShared: true, after: { VALID: 16, MALFORMED: 1 } })).not.toThrow();
    expect(outcomeCheck({ isShared: true, after: { VALID: 14 } })).toThrow("VALID");
  });

  it("accepts failed calls only in an overload test, and rejects a run without a successful call", () => {
    const mixed = { statuses: { OK: 9, Unavailable: 1 } };

    expect(() => {
      checkStatuses(mixed, "OK", true);
    }).not.toThrow();
    expect(() => {
      checkStatuses(mixed, "OK", false);
    }).toThrow("Unavailable");
    expect(() => {
      checkStatuses({ statuses: {} }, "OK", true);
    }).toThrow("The run is invalid: calls should end with the status OK");
  });

  it("takes only the statuses of an overloaded authority for refusals", () => {
    const overloaded = { OK: 1, ResourceExhausted: 1, DeadlineExceeded: 1, Unavailable: 1 };

    expect(hasOnlyRefusals(overloaded, "OK")).toBe(true);
    expect(hasOnlyRefusals({ ...overloaded, PermissionDenied: 1 }, "OK")).toBe(false);
  });

  it("accepts an overload run in which every call was shed or late, but not one without a connection", () => {
    expect(() => {
      checkStatuses({ statuses: { ResourceExhausted: 9, Unavailable: 1 } }, "OK", true);
      checkStatuses({ statuses: { DeadlineExceeded: 10 } }, "OK", true);
    }).not.toThrow();
    expect(() => {
      checkStatuses({ statuses: { Unavailable: 10 } }, "OK", true);
    }).toThrow("The run is invalid");
  });

  it("refuses more mutations than there were sessions", () => {
    expect(() => {
      checkNoRepeats(20, 20);
    }).not.toThrow();
    expect(() => {
      checkNoRepeats(21, 20);
    }).toThrow("21 calls for 20 sessions");
  });

  it("distinguishes valid tokens, malformed tokens and failed calls on a real authority", async () => {
    const authority = await deployment.startAuthority();
    const connection = deployment.use(connect({ target: authority.address }));
    async function run(requests: ReturnType<typeof validateRequests>): Promise<number> {
      const before = await readCounts([connection]);
      const { count } = await closedLoop(authority.address, {
        requests,
        seconds: 0,
        concurrency: 50,
      });
      checkOutcomes({ before, after: await readCounts([connection]), expected: { VALID: count } });
      return count;
    }
    const sessions = await seedSessions(authority.address, 2);
    const truncated = sessions.map((each) => ({ ...each, token: each.token.slice(1) }));

    expect(await run(validateRequests(sessions))).toBe(50);
    await expect(run(validateRequests(truncated))).rejects.toThrow(
      "MALFORMED rose by 50 instead of 0",
    );
    const requests = { ...validateRequests(sessions), path: "/no/method" };
    expect(await closedLoop(authority.address, { requests, seconds: 0, concurrency: 50 })).toEqual({
      count: 0,
    });
  });
});
