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

/** Changes ada's session at an authority that rejects the `owned` request with `refusal`. */
async function change(
  stored: Partial<Session> | SessionAuthorityError,
  refusal: SessionAuthorityError | "none" = refused("invalid-field", "target"),
) {
  const clock = new ManualClock();
  const steps: [step: SessionIdField | "read", deadlineMs: number][] = [];
  function recordStep(step: SessionIdField | "read", { deadlineMs }: CallOptions): void {
    steps.push([step, deadlineMs]);
    clock.advance(STEP_MS);
  }
  const pending = changeIfOwner(
    clock,
    { deadlineMs: DEADLINE_MS },
    {
      session: { sessionId: "id", tenantId: "acme", subject: "ada" },
      change: async (idField, options) => {
        recordStep(idField, options);
        if (idField === "owned" && refusal !== "none") throw refusal;
        return await Promise.resolve("changed");
      },
      read: async (options) => {
        recordStep("read", options);
        if (stored instanceof SessionAuthorityError) throw stored;
        return await Promise.resolve(session(stored));
      },
      notFound: () => "not found",
    },
  );
  const result = await pending.catch((thrown: unknown) => thrown);
  return { result, steps };
}

const OWNER = { tenantId: "acme", subject: "ada" };

describe("a change of a session that is named by its id", () => {
  it("takes one call if the authority checks the owner", async () => {
    expect(await change(OWNER, "none")).toEqual({
      result: "changed",
      steps: [["owned", DEADLINE_MS]],
    });
  });

  it.each(["target", "session_id"])(
    "reads the owner first if the authority cannot check it (%s), within one deadline",
    async (field) => {
      expect(await change(OWNER, refused("invalid-field", field))).toEqual({
        result: "changed",
        steps: [
          ["owned", DEADLINE_MS],
          ["read", DEADLINE_MS - STEP_MS],
          ["plain", DEADLINE_MS - 2 * STEP_MS],
        ],
      });
    },
  );

  it.each([
    ["another subject's", { ...OWNER, subject: "bob" }],
    ["another tenant's", { ...OWNER, tenantId: "globex" }],
    ["missing", refused("session-not-found")],
  ])("is not sent if the session is %s", async (_name, stored) => {
    const { result, steps } = await change(stored);

    expect(result).toBe("not found");
    expect(steps.map(([step]) => step)).toEqual(["owned", "read"]);
  });

  it("is not sent if the owner cannot be read", async () => {
    const failure = refused("unreachable");
    const { result, steps } = await change(failure);

    expect(result).toBe(failure);
    expect(steps.map(([step]) => step)).toEqual(["owned", "read"]);
  });

  it("has an unknown outcome if an attempt before the refusal got no response (P-87)", async () => {
    const { reason, message, metadata } = refused("invalid-field", "target");
    const afterUnknown = new SessionAuthorityError({
      ...{ reason, message, metadata },
      applied: "unknown",
    });
    const { result } = await change(refused("unreachable"), afterUnknown);

    expect(result).toMatchObject({ reason: "unreachable", applied: "unknown" });
  });

  it.each([refused("invalid-field", "tenant_id"), refused("overloaded"), refused("timeout")])(
    "fails after any other refusal (%s)",
    async (refusal) => {
      const { result, steps } = await change(OWNER, refusal);

      expect(result).toBe(refusal);
      expect(steps.map(([step]) => step)).toEqual(["owned"]);
    },
  );
});
