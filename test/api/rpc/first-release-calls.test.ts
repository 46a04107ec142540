// Calls that programs written for the first release make, against a real authority.

import type { CreateOptions, SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { validationOutcome } from "../../kit/clients/sdk.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";

let client: SessionClient;
let warnings: string[];

const authority = await suiteDeployment().startAuthority();

beforeEach(() => {
  warnings = [];
  const logger = { info: () => undefined, warn: (message: string) => warnings.push(message) };
  client = deployment.sdk(authority, { logger });
});

describe("create", () => {
  it.each<CreateOptions | undefined>([undefined, {}, { attributes: { cart: "7" } }])(
    "makes an anonymous session if there is no subject: %j",
    async (options) => {
      const { session, token } = await client.create(options);

      expect(session.subject).toBe("");
      expect(Object.fromEntries(session.attributes)).toEqual(options?.attributes ?? {});
      expect(await validationOutcome(client, token.reveal(), { allowAnonymous: true })).toBe(
        "valid",
      );
    },
  );
});

describe("revoke", () => {
  it("accepts a session, and the result of a creation or a rotation", async () => {
    const first = await client.create({ subject: "ada" });
    const second = await client.create({ subject: "ada" });
    const { token } = await client.create({ subject: "ada" });
    const third = await client.rotate(token, { trigger: "periodic" });
    if (third.kind !== "rotated") throw new Error("The rotation was refused");

    for (const target of [first.session, second, third]) {
      expect(await client.revoke(target)).toMatchObject({ found: true, alreadyRevoked: false });
    }

    for (const ended of [first, second, third]) {
      expect(await validationOutcome(client, ended.token.reveal())).toBe("revoked");
    }
  });

  it("does not find the session of another tenant", async () => {
    const other = deployment.sdk(authority, { tenantId: "globex" });
    const { session } = await other.create({ subject: "ada" });

    expect(await client.revoke(session)).toMatchObject({ found: false });
  });

  it("still refuses an owner condition that is misplaced in the target", async () => {
    const { session } = await client.create({ subject: "ada" });
    const target = { sessionId: session.sessionId, subject: "eve" };

    await expect(client.revoke(target)).rejects.toMatchObject({ option: "target.subject" });
  });
});

describe("an option that is explicitly undefined", () => {
  it.for(["expectedVersion", "baseVersion"])(
    "is an error as %s, and changes nothing",
    async (option) => {
      const { session, token } = await client.create({ subject: "ada" });
      const missing = { [option]: undefined };

      await expect(
        client.update(session.sessionId, { set: { step: "1" }, ...missing }),
      ).rejects.toMatchObject({ name: "InvalidArgumentError", option });
      const predecessor = { token, baseVersion: undefined as never };
      await expect(client.create({ subject: "ada", predecessor })).rejects.toMatchObject({
        option: "predecessor.baseVersion",
      });

      expect(await client.get(session.sessionId)).toMatchObject({
        state: "active",
        version: session.version,
      });
    },
  );

  it("exempts no session as exceptSessionId, and logs one warning", async () => {
    const phone = await client.create({ subject: "bob", device: { id: "phone" } });
    const laptop = await client.create({ subject: "bob", device: { id: "laptop" } });

    await client.revokeSubject("bob", { exceptSessionId: undefined, deviceId: "phone" });
    expect(await validationOutcome(client, phone.token.reveal())).toBe("revoked");
    expect(await validationOutcome(client, laptop.token.reveal())).toBe("valid");
    await client.revokeSubject("bob", { exceptSessionId: undefined });

    expect(await validationOutcome(client, laptop.token.reveal())).toBe("revoked");
    expect(warnings).toEqual([expect.stringMatching(/^exceptSessionId is undefined/)]);
  });
});

describe("an empty requestId", () => {
  it("makes each call a new one, in every method", async () => {
    const none = { requestId: "" };
    const first = await client.create({ subject: "cy", ...none });
    const second = await client.create({ subject: "cy", ...none });
    await client.update(first.session.sessionId, { set: { a: "1" }, ...none });
    const { session } = await client.update(first.session.sessionId, { set: { a: "2" }, ...none });

    expect(second.session.sessionId).not.toBe(first.session.sessionId);
    expect(session.attributes.get("a")).toBe("2");
    expect((await client.rotate(first.token, { trigger: "periodic", ...none })).kind).toBe(
      "rotated",
    );
    expect((await client.revoke(first, none)).found).toBe(true);
    await client.revokeSubject("cy", none);
    expect(await validationOutcome(client, second.token.reveal())).toBe("revoked");
  });
});
