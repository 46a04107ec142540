import { createHash, randomUUID } from "node:crypto";

import { BindingMode, TouchMode, ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { failure } from "../../kit/clients/session-api.js";
import { suiteDeployment } from "../../kit/deployment/vitest.js";

let subject = "";
const { api } = await suiteDeployment().startAuthority({
  policies: {
    endless: { idleTimeoutMs: 0, maxSessionsPerSubject: 0 },
    bound: { binding: { ipAddress: "enforce", userAgent: "warn", deviceId: "off" } },
  },
});

beforeEach(() => {
  subject = randomUUID();
});

describe("ValidateSession", () => {
  it("answers with the same session that GetSession reads (splicing loses nothing)", async () => {
    const created = await api.create({
      subject,
      device: { id: "d1", name: "n".repeat(200), ipAddress: "192.0.2.1", userAgent: "UA" },
      attributes: new Map([["k", "v".repeat(4000)]]),
    });

    const answer = await api.validate(created.token, { touch: TouchMode.PEEK });
    const read = await api.get(created.session?.sessionId ?? "");

    expect(answer.session).toEqual(read.session);
    expect(answer.session).toEqual(created.session);
  });

  it("says how long the answer holds and that it may be kept", async () => {
    const { token, revision } = await api.create({ subject });

    const answer = await api.validate(token);

    expect(answer).toMatchObject({
      superseded: false,
      cacheable: true,
      maxStaleness: { seconds: 3n, nanos: 0 },
      issued: revision,
      asOf: revision,
      authenticationAge: undefined,
      ended: undefined,
      bindingWarnings: [],
    });
    const validForMs = Number(answer.validFor?.seconds) * 1000;
    expect(validForMs).toBeGreaterThan(29 * 60_000);
    expect(validForMs).toBeLessThanOrEqual(30 * 60_000);
  });

  it("tells the age of the authentication where the issuer said when it was", async () => {
    const seconds = BigInt(Math.floor(Date.now() / 1000) - 100);
    const { token } = await api.create({ subject, authenticatedAt: { seconds, nanos: 0 } });

    const answer = await api.validate(token);

    expect(Number(answer.authenticationAge?.seconds)).toBeGreaterThanOrEqual(99);
    expect(Number(answer.authenticationAge?.seconds)).toBeLessThan(130);
  });

  it("leaves idle_expires_at out where there is no idle timeout", async () => {
    const { token } = await api.create({ subject, policy: "endless" });

    expect((await api.validate(token)).session?.idleExpiresAt).toBeUndefined();
  });

  it("does not know a token in another tenant (S-28)", async () => {
    const { token } = await api.create({ subject });

    const answer = await api.validate(token, { tenantId: "evil" });

    expect(answer.outcome).toBe(ValidationOutcome.NOT_FOUND);
    expect(answer.session).toBeUndefined();
  });

  it("does not let an answer to an audience, binding or requirement be kept (S-18)", async () => {
    const { token } = await api.create({ subject, clientId: "web", aal: 2 });
    const binding = { ipAddress: "", userAgent: "", deviceId: "" };
    const requirements = { minAal: 2, maxAuthAge: undefined, requiredAmr: [] };

    const answers = await Promise.all([
      api.validate(token, { audienceClientIds: ["web"] }),
      api.validate(token, { binding }),
      api.validate(token, { requirements }),
    ]);

    expect(answers.map(({ outcome, cacheable }) => [outcome, cacheable])).toEqual(
      answers.map(() => [ValidationOutcome.VALID, false]),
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
    const here = { ipAddress: "192.0.2.1", userAgent: "old", deviceId: "" };

    const outcomes = await Promise.all([
      api.validate(token, { binding: here, audienceClientIds: ["other"] }),
      api.validate(token, { binding: { ...here, ipAddress: "192.0.2.9" } }),
      api.validate(token, {
        binding: here,
        requirements: { minAal: 2, maxAuthAge: undefined, requiredAmr: [] },
      }),
      api.validate(token, {
        binding: here,
        requirements: { minAal: 0, maxAuthAge: { seconds: 60n, nanos: 0 }, requiredAmr: [] },
      }),
      api.validate(token, { binding: { ...here, userAgent: "new" } }),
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

  it("fails BEHIND for a revision that this replica has not seen", async () => {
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

  it("refuses a revision of another partition, which would promise nothing", async () => {
    const { token, revision } = await api.create({ subject });
    if (revision === undefined) throw new Error("no revision");

    const foreign = { ...revision, partition: (revision.partition + 1) % 16 };

    expect((await failure(api.validate(token, { minRevision: foreign }))).metadata).toMatchObject({
      field: "min_revision.partition",
    });
  });
});

describe("BatchValidateSessions", () => {
  it("answers every item as if it were alone, in order", async () => {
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

  it("fails only the item that asks for a revision this replica has not seen", async () => {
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
  it("records uses by token digest and tells each item's outcome", async () => {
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
