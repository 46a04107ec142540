import { randomUUID } from "node:crypto";

import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment().startAuthority();

beforeEach(() => {
  subject = randomUUID();
});

describe("UpdateSession", () => {
  it("rejects a reused request id if the same strings are removed instead of set", async () => {
    const { session } = await api.create({ subject });
    const sessionId = session?.sessionId ?? "";
    await api.update({ sessionId, set: new Map([["remove", "a"]]), requestId: "r" });

    expect(
      await failure(api.update({ sessionId, remove: ["a", "remove"], requestId: "r" })),
    ).toMatchObject({ reason: "REQUEST_ID_REUSED" });
  });

  it("sets and removes attributes, and increments the version", async () => {
    const { session, revision } = await api.create({
      subject,
      attributes: new Map([
        ["a", "1"],
        ["b", "2"],
      ]),
    });

    const updated = await api.update({
      sessionId: session?.sessionId ?? "",
      set: new Map([
        ["c", "3"],
        ["__proto__", "x"],
      ]),
      remove: ["a"],
      invalidateCaches: true,
    });

    expect(updated.session?.version).toBe(2n);
    expect(updated.session?.attributes).toEqual(
      new Map([
        ["__proto__", "x"],
        ["b", "2"],
        ["c", "3"],
      ]),
    );
    expect(({} as Record<string, unknown>)["x"]).toBeUndefined();
    // Compare with the revision at creation, because other tests may have used this partition.
    expect(updated.revision?.sequence).toBe((revision?.sequence ?? 0n) + 1n);
  });

  it("leaves the session and the log revision unchanged if the update changes no attribute", async () => {
    const { session, revision } = await api.create({ subject, attributes: new Map([["a", "1"]]) });

    const updated = await api.update({
      sessionId: session?.sessionId ?? "",
      set: new Map([["a", "1"]]),
      invalidateCaches: true,
    });

    expect(updated.session).toEqual(session);
    expect(updated.revision).toEqual(revision);
  });

  it("is rejected if the session is not at the expected version", async () => {
    const { session } = await api.create({ subject });
    const sessionId = session?.sessionId ?? "";

    const refused = await failure(
      api.update({ sessionId, set: new Map([["a", "1"]]), expectedVersion: 7n }),
    );

    expect(refused).toMatchObject({
      code: "ABORTED",
      reason: "VERSION_CONFLICT",
      metadata: { version: "1" },
    });
    expect(refused.message).toContain("is now at version 1");
  });

  it("applies all of 64 concurrent updates to one session", async () => {
    const { session } = await api.create({ subject });
    const sessionId = session?.sessionId ?? "";
    const keys = Array.from({ length: 64 }, (_, index) => `k${index}`);

    await Promise.all(keys.map((key) => api.update({ sessionId, set: new Map([[key, "1"]]) })));

    const after = await api.get(sessionId);
    expect([...(after.session?.attributes.keys() ?? [])].sort()).toEqual([...keys].sort());
    expect(after.session?.version).toBe(65n);
  });

  it("is rejected if the attributes would exceed 8 KiB in total (S-13)", async () => {
    const { session } = await api.create({
      subject,
      attributes: new Map([["a", "x".repeat(8000)]]),
    });
    const sessionId = session?.sessionId ?? "";

    const fits = await api.update({ sessionId, set: new Map([["b", "y".repeat(190)]]) });
    const refused = await failure(api.update({ sessionId, set: new Map([["c", ""]]) }));

    expect(fits.session?.version).toBe(2n);
    expect(refused).toMatchObject({ code: "INVALID_ARGUMENT", metadata: { field: "set" } });
    expect(refused.message).toContain("the session would have 3 attributes and 8193 bytes");
  });

  it("is refused for a session that has ended", async () => {
    const { session, token } = await api.create({ subject });
    await api.revoke({ target: { $case: "token", value: token } });

    const refused = failure(
      api.update({ sessionId: session?.sessionId ?? "", set: new Map([["a", "1"]]) }),
    );

    expect(await refused).toMatchObject({
      code: "FAILED_PRECONDITION",
      reason: "SESSION_NOT_LIVE",
    });
  });
});
