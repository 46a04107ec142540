import { readFileSync } from "node:fs";

import {
  BatchValidateSessionsResponse,
  type CreateSessionRequest,
  RotationTrigger,
  ValidationOutcome,
} from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { importOne } from "../../kit/clients/migration.ts";
import { failure } from "../../kit/clients/session-api.ts";
import type { Instance } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

const DAY_SECONDS = 86_400n;
const LARGEST = { max_attributes: 256, max_attribute_bytes: 24_576, max_sessions_per_subject: 0 };

async function start(configuration: object | string): Promise<Instance> {
  return await deployment.startAuthority({ configuration });
}

/** Returns `count` attributes with `bytes` of keys and values in total. */
function attributesOfSize(count: number, bytes: number): Map<string, string> {
  const keys = Array.from({ length: count }, (_, index) => String(index).padStart(3, "0"));
  const each = Math.floor(bytes / count);
  return new Map(
    keys.map((key, index) => [key, "v".repeat(each - 3 + (index === 0 ? bytes % count : 0))]),
  );
}

/** Returns a request in which every stored field has its largest size, with 24 KiB of attributes. */
function largestSession(): Partial<CreateSessionRequest> {
  const [short, long, longest] = ["x".repeat(128), "x".repeat(256), "x".repeat(512)];
  const now = { seconds: BigInt(Math.floor(Date.now() / 1000)), nanos: 999_999_999 };
  return {
    ...{ tenantId: short, subject: long, actor: long, clientId: short, origin: short },
    device: { id: short, name: long, ipAddress: "x".repeat(64), userAgent: longest },
    amr: Array.from({ length: 16 }, () => "x".repeat(32)),
    authenticatedAt: now,
    provider: { issuer: longest, clientId: long, subject: long, sessionId: long, issuedAt: now },
    attributes: attributesOfSize(256, 24_576),
  };
}

describe("the limits on attributes (S-13)", () => {
  it.each([
    [{}, 64, 8192],
    [{ max_attributes: 100, max_attribute_bytes: 20_000 }, 100, 20_000],
  ])("under the policy %j are %d attributes and %d bytes", async (web, count, bytes) => {
    const { api } = await start({ policies: { web } });
    const { session } = await api.create({
      policy: "web",
      attributes: attributesOfSize(count, bytes),
    });
    const sessionId = session?.sessionId ?? "";

    const tooMany = await failure(
      api.create({ policy: "web", attributes: attributesOfSize(count + 1, bytes) }),
    );
    const tooLarge = await failure(
      api.update({ sessionId, set: attributesOfSize(count, bytes + 1) }),
    );
    const imported = await importOne(
      api,
      { tenantId: "acme", foreignId: "an-id-of-the-old-store" },
      { session: { policy: "web", attributes: attributesOfSize(count, bytes + 1) } },
    );

    expect(tooMany.message).toContain("raise policies.web.max_attributes (at most 256)");
    expect(tooLarge.message).toContain(`within ${count} attributes and ${bytes} bytes`);
    for (const message of [tooLarge.message, imported.error?.message]) {
      expect(message).toContain("raise policies.web.max_attribute_bytes (at most 65536)");
    }
  });

  it("let a session above a lowered limit log in and shrink, but not grow", async () => {
    const { api, reconfigure } = await start({ policies: { default: LARGEST } });
    const { token } = await api.create({ subject: "", attributes: attributesOfSize(100, 20_000) });
    reconfigure({});

    const { session } = await api.rotate({
      token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: "ada",
    });
    const sessionId = session?.sessionId ?? "";
    const shrunk = await api.update({ sessionId, remove: ["001"] });
    const refused = await failure(api.update({ sessionId, set: new Map([["a", "b"]]) }));

    expect(shrunk.session?.attributes.size).toBe(99);
    expect(refused.reason).toBe("INVALID_FIELD");
  });

  it("keep a full batch of 24 KiB sessions below the 8 MiB that SDKs accept", async () => {
    const { api } = await start({ policies: { default: LARGEST } });
    const request = largestSession();
    const { token } = await api.create(request);

    const { items } = await api.batch([{ token, tenantId: request.tenantId ?? "" }]);
    const batch = { items: Array.from({ length: 256 }, () => items).flat() };

    expect(items[0]?.result).toMatchObject({ value: { outcome: ValidationOutcome.VALID } });
    expect(BatchValidateSessionsResponse.encode(batch).finish().length).toBeLessThan(8 * 2 ** 20);
  });

  it("keep pages of 24 KiB sessions below the 4 MB that gRPC clients accept", async () => {
    const { api } = await start({ policies: { default: LARGEST } });
    const attributes = attributesOfSize(1, 24_576);
    for (let count = 0; count < 180; count += 1) await api.create({ attributes });

    const pages = [await api.list({ pageSize: 500 }), await api.find({ pageSize: 256 })];

    for (const { sessions, nextPageToken } of pages) {
      expect(sessions.length).toBeGreaterThan(50);
      expect(nextPageToken).not.toBe("");
    }
  });
});

describe("the express-session policy", () => {
  const policy = "express-session";
  const secretNames = new Map([
    ["csrfSecret", "1"],
    ["oauth2:token", "2"],
    ["password", "3"],
  ]);

  it("allows any number of sessions, a year of inactivity and any attribute name", async () => {
    const { api } = await start({});
    const idleTimeout = { seconds: 366n * DAY_SECONDS, nanos: 0 };
    const lifetime = { idleTimeout, absoluteTimeout: undefined, notAfter: undefined };
    for (let count = 0; count < 4; count += 1) await api.create({ policy });
    const { token } = await api.create({ policy, subject: "", attributes: secretNames });

    const { session } = await api.rotate({
      token,
      trigger: RotationTrigger.LOGIN,
      bindSubject: "alice",
      lifetime,
    });

    expect(session).toMatchObject({ policy, attributes: secretNames });
    expect(session?.idleExpiresAt?.seconds).toBe(
      (session?.lastSeenAt?.seconds ?? 0n) + idleTimeout.seconds,
    );
    expect(session?.absoluteExpiresAt?.seconds).toBeGreaterThan(
      session?.idleExpiresAt?.seconds ?? 0n,
    );
    expect((await api.list()).sessions).toHaveLength(5);
  });

  it.each([
    "denied_attributes: [password]",
    "policies: { express-session: { allow_secret_names: no } }",
  ])("denies names under the configuration %j", async (text) => {
    const { api } = await start(text);

    expect((await failure(api.create({ policy, attributes: secretNames }))).message).toContain(
      "denied_attributes",
    );
  });

  it("keeps the meaning that an older configuration file gave to its name", async () => {
    const { api } = await start({ policies: { [policy]: { max_sessions_per_device: 2 } } });

    const { session } = await api.create({ policy });

    expect(session?.absoluteExpiresAt?.seconds).toBe(
      (session?.createdAt?.seconds ?? 0n) + DAY_SECONDS / 2n,
    );
  });

  it("stores large and private attributes under the manual's sample configuration", async () => {
    const page = readFileSync(
      new URL("../../../docs/reference/configuration.md", import.meta.url),
      "utf8",
    );
    const [, sample = ""] =
      /#### The `express-session` policy.*?```yaml\n(.*?)```/s.exec(page) ?? [];
    const { api } = await start(sample);
    const attributes = attributesOfSize(256, 65_536);

    const created = await api.create({
      policy,
      attributes,
      privateAttributes: attributesOfSize(3, 8192),
    });

    expect(created).toMatchObject({ privateApplied: true, session: { attributes } });
  });
});
