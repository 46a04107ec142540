import { SessionAuthorityError, type FailureReason } from "#client/base/errors.js";
import type { Session } from "#client/base/session.js";
import { changeIfOwner, type SessionIdField } from "#client/transport/owned-session.js";
import type { CallOptions } from "#client/transport/transport.js";
import { describe, expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.js";
import { session } from "../support/fixtures.js";

const DEADLINE_MS = 1_000;
const STEP_MS = 100;

function refused(reason: FailureReason, field = ""): SessionAuthorityError {
  const metadata = new Map([["field", field]]);
  return new SessionAuthorityError({ reason, applied: "no", message: reason, metadata });
}

/** Changes a session of ada's at an authority that answers an `owned` one with `refusal`. */
async function change(
  stored: Partial<Session> | SessionAuthorityError,
  refusal: SessionAuthorityError | "none" = refused("invalid-field", "target"),
) {
  const clock = new ManualClock();
  const steps: [step: SessionIdField | "read", deadlineMs: number][] = [];
  function take(step: SessionIdField | "read", { deadlineMs }: CallOptions): void {
    steps.push([step, deadlineMs]);
    clock.advance(STEP_MS);
  }
  const answer = changeIfOwner(
    clock,
    { deadlineMs: DEADLINE_MS },
    {
      session: { sessionId: "id", tenantId: "acme", subject: "ada" },
      change: async (naming, options) => {
        take(naming, options);
        if (naming === "owned" && refusal !== "none") throw refusal;
        return await Promise.resolve("changed");
      },
      read: async (options) => {
        take("read", options);
        if (stored instanceof SessionAuthorityError) throw stored;
        return await Promise.resolve(session(stored));
      },
      notFound: () => "not found",
    },
  );
  const told = await answer.catch((thrown: unknown) => thrown);
  return { told, steps };
}

const OWN = { tenantId: "acme", subject: "ada" };

describe("a change of a session that is named by its id", () => {
  it("is one call where the authority compares the owner", async () => {
    expect(await change(OWN, "none")).toEqual({
      told: "changed",
      steps: [["owned", DEADLINE_MS]],
    });
  });

  it.each(["target", "session_id"])(
    "is made after a look at the owner where none is compared (%s), within one deadline",
    async (field) => {
      expect(await change(OWN, refused("invalid-field", field))).toEqual({
        told: "changed",
        steps: [
          ["owned", DEADLINE_MS],
          ["read", DEADLINE_MS - STEP_MS],
          ["plain", DEADLINE_MS - 2 * STEP_MS],
        ],
      });
    },
  );

  it.each([
    ["another subject's", { ...OWN, subject: "bob" }],
    ["another tenant's", { ...OWN, tenantId: "globex" }],
    ["not there", refused("session-not-found")],
  ])("is not made where it is %s", async (_name, stored) => {
    const { told, steps } = await change(stored);

    expect(told).toBe("not found");
    expect(steps.map(([step]) => step)).toEqual(["owned", "read"]);
  });

  it("is not made where the owner cannot be read", async () => {
    const failure = refused("unreachable");
    const { told, steps } = await change(failure);

    expect(told).toBe(failure);
    expect(steps.map(([step]) => step)).toEqual(["owned", "read"]);
  });

  it("may have been made where an attempt before the refusal had no answer (P-87)", async () => {
    const { reason, message, metadata } = refused("invalid-field", "target");
    const afterUnknown = new SessionAuthorityError({
      ...{ reason, message, metadata },
      applied: "unknown",
    });
    const { told } = await change(refused("unreachable"), afterUnknown);

    expect(told).toMatchObject({ reason: "unreachable", applied: "unknown" });
  });

  it.each([refused("invalid-field", "tenant_id"), refused("overloaded"), refused("timeout")])(
    "is given up after any other refusal (%s)",
    async (refusal) => {
      const { told, steps } = await change(OWN, refusal);

      expect(told).toBe(refusal);
      expect(steps.map(([step]) => step)).toEqual(["owned"]);
    },
  );
});
