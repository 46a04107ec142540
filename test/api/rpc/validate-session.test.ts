import { createHash, randomUUID } from "node:crypto";

import { BindingMode, TouchMode, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";

let subject = "";
const { api } = await suiteDeployment(PRODUCTION_TIMING).startAuthority({
  policies: {
    endless: { idleTimeoutMs: 0, maxSessionsPerSubject: 0 },
    bound: { binding: { ipAddress: "enforce", userAgent: "warn", deviceId: "off" } },
  },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("ValidateSession", () => {
  it("returns the same session as GetSession, so splicing loses no field", async () => {
    const created = await api.create({
      subject,
      device: { id: "d1", name: "n".repeat(200), ipAddress: "192.0.2.1", userAgent: "UA" },
      attributes: new Map([["k", "v".repeat(4000)]]),
    });

    const response = await api.validate(created.token, { touch: TouchMode.PEEK });
    const read = await api.get(created.session?.sessionId ?? "");

    expect(response.session).toEqual(read.session);
    expect(response.session).toEqual(created.session);
  });

  it("reports that the result is cacheable, and for how long", async () => {
    const { token, revision } = await api.create({ subject });

    const response = await api.validate(token);

    expect(response).toMatchObject({
      superseded: false,
      cacheable: true,
      maxStaleness: { seconds: 3n, nanos: 0 },
      issued: revision,
      asOf: revision,
      authenticationAge: undefined,
      ended: undefined,
      bindingWarnings: [],
    });
    const validForMs = Number(response.validFor?.seconds) * 1000;
    expect(validForMs).toBeGreaterThan(29 * 60_000);
    expect(validForMs).toBeLessThanOrEqual(30 * 60_000);
  });

  it("returns the authentication's age if the issuer supplied its time", async () => {
    const seconds = BigInt(Math.floor(Date.now() / 1000) - 100);
    const { token } = await api.create({ subject, authenticatedAt: { seconds, nanos: 0 } });

    const response = await api.validate(token);

    expect(Number(response.authenticationAge?.seconds)).toBeGreaterThanOrEqual(99);
    expect(Number(response.authenticationAge?.seconds)).toBeLessThan(130);
  });

  it("omits idle_expires_at if there is no idle timeout", async () => {
    const { token } = await api.create({ subject, policy: "endless" });

    expect((await api.validate(token)).session?.idleExpiresAt).toBeUndefined();
  });

  it("does not find a token in another tenant (S-28)", async () => {
    const { token } = await api.create({ subject });

    const response = await api.validate(token, { tenantId: "evil" });

    expect(response.outcome).toBe(ValidationOutcome.NOT_FOUND);
    expect(response.session).toBeUndefined();
  });

  it("forbids caching if the request has an audience, binding or requirement (S-18)", async () => {
    const { token } = await api.create({ subject, clientId: "web", aal: 2 });
    const binding = { ipAddress: "", userAgent: "", deviceId: "" };
    const requirements = { minAal: 2, maxAuthAge: undefined, requiredAmr: [] };

    const responses = await Promise.all([
      api.validate(token, { audienceClientIds: ["web"] }),
      api.validate(token, { binding }),
      api.validate(token, { requirements }),
    ]);

    expect(responses.map(({ outcome, cacheable }) => [outcome, cacheable])).toEqual(
      responses.map(() => [ValidationOutcome.VALID, false]),
    );
  });

  it("compares audience, binding and requirements with the session (S-11)", async () => {
    const { token } = await api.create({
      subject,
      policy: "bound",
      clientId: "web",
      aal: 1,
      device: { id: "", name: "", ipAddress: "192.0.2.1", userAgent: "old" },
    });
    const sameDevice = { ipAddress: "192.0.2.1", userAgent: "old", deviceId: "" };

    const outcomes = await Promise.all([
      api.validate(token, { binding: sameDevice, audienceClientIds: ["other"] }),
      api.validate(token, { binding: { ...sameDevice, ipAddress: "192.0.2.9" } }),
      api.validate(token, {
        binding: sameDevice,
        requirements: { minAal: 2, maxAuthAge: undefined, requiredAmr: [] },
      }),
      api.validate(token, {
        binding: sameDevice,
        requirements: { minAal: 0, maxAuthAge: { seconds: 60n, nanos: 0 }, requiredAmr: [] },
      }),
      api.validate(token, { binding: { ...sameDevice, userAgent: "new" } }),
    ]);

    expect(outcomes.map(({ outcome }) => outcome)).toEqual([
      ValidationOutcome.NOT_FOUND,
      ValidationOutcome.BINDING_MISMATCH,
      ValidationOutcome.INSUFFICIENT_AAL,
      ValidationOutcome.AUTHENTICATION_TOO_OLD,
      ValidationOutcome.VALID,
    ]);
    expect(outcomes.at(-1)?.bindingWarnings).toEqual(["user_agent"]);
    expect(outcomes.at(-1)?.session?.bindingPolicy?.ipAddress).toBe(BindingMode.ENFORCE);
  });

  it("fails with BEHIND for a revision that this instance has not seen", async () => {
    const { token, revision } = await api.create({ subject });
    if (revision === undefined) throw new Error("no revision");

    const ahead = { ...revision, sequence: revision.sequence + 1n };

    expect(await failure(api.validate(token, { minRevision: ahead }))).toMatchObject({
      code: "UNAVAILABLE",
      reason: "BEHIND",
    });
    expect((await api.validate(token, { minRevision: revision })).outcome).toBe(
      ValidationOutcome.VALID,
    );
  });

  it("rejects a revision of another partition, which would guarantee nothing", async () => {
    const { token, revision } = await api.create({ subject });
    if (revision === undefined) throw new Error("no revision");

    const foreign = { ...revision, partition: (revision.partition + 1) % 16 };

    expect((await failure(api.validate(token, { minRevision: foreign }))).metadata).toMatchObject({
      field: "min_revision.partition",
    });
  });
});

describe("BatchValidateSessions", () => {
  it("validates every item independently, and keeps their order", async () => {
    const one = await api.create({ subject });
    const two = await api.create({ subject: `${subject}-2` });

    const { items } = await api.batch([
      { token: one.token },
      { token: "nonsense" },
      { token: two.token, touch: 99 as TouchMode },
      { token: two.token },
    ]);

    const single = await api.validate(one.token, { touch: TouchMode.PEEK });
    expect(items.map(({ result }) => result?.$case)).toEqual([
      "response",
      "response",
      "status",
      "response",
    ]);
    const [first, second, third] = items.map(({ result }) => result);
    expect(first?.$case === "response" && first.value.session).toEqual(single.session);
    expect(second?.$case === "response" && second.value.outcome).toBe(ValidationOutcome.MALFORMED);
    expect(third?.$case === "status" && third.value.code).toBe(3);
  });

  it("fails only the item that requires a revision that this instance has not seen", async () => {
    const { token, revision } = await api.create({ subject });
    if (revision === undefined) throw new Error("no revision");
    const ahead = { ...revision, sequence: revision.sequence + 9n };

    const { items } = await api.batch([{ token }, { token, minRevision: ahead }, { token }]);

    expect(items.map(({ result }) => result?.$case)).toEqual(["response", "status", "response"]);
  });

  it("takes 256 items and refuses 257 (S-42)", async () => {
    const { token } = await api.create({ subject });
    const items = Array.from({ length: 257 }, () => ({ token }));

    expect((await api.batch(items.slice(1))).items).toHaveLength(256);
    expect((await failure(api.batch(items))).metadata).toMatchObject({ field: "items" });
  });
});

describe("TouchSessions", () => {
  it("records touches by token digest, and returns each item's outcome", async () => {
    const { token, session } = await api.create({ subject });
    const tokenSha256 = createHash("sha256").update(token).digest();
    const sessionId = session?.sessionId ?? "";

    const { outcomes } = await api.touch([
      { sessionId, tokenSha256, idleFor: { seconds: 0n, nanos: 0 } },
      { sessionId, tokenSha256: Buffer.alloc(32), idleFor: undefined },
    ]);

    expect(outcomes).toEqual([ValidationOutcome.VALID, ValidationOutcome.NOT_FOUND]);
  });

  it("refuses a digest of 31 bytes and a negative duration", async () => {
    const { session } = await api.create({ subject });
    const item = { sessionId: session?.sessionId ?? "", tokenSha256: Buffer.alloc(32) };

    const short = failure(
      api.touch([{ ...item, tokenSha256: Buffer.alloc(31), idleFor: undefined }]),
    );
    const negative = failure(api.touch([{ ...item, idleFor: { seconds: -1n, nanos: 0 } }]));

    expect((await short).metadata).toMatchObject({ field: "items.token_sha256" });
    expect((await negative).metadata).toMatchObject({ field: "items.idle_for" });
  });
});
