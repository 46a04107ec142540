// The authority decides which updates reach other caches (P-168).

import { randomUUID } from "node:crypto";

import type { SessionClient, UpdateOptions } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const DEMOTE = { set: { role: "viewer" } };
const SAME = { set: { role: "admin" } };
const PRIVATE = { setPrivate: { refresh_token: "1" } };
const LONGER = { idleTimeoutMs: 1_800_000 };

const suite = suiteDeployment();
const authority = await suite.startAuthority({
  policies: { default: { maxPrivateAttributeBytes: 1_000 } },
});
const [writer, reader] = [suite.sdk(authority), suite.sdk(authority)];

/** Creates an admin's session that `reader` has cached. */
async function logIn() {
  const created = await writer.create({ subject: randomUUID(), attributes: SAME.set });
  const token = created.token.reveal();
  await warmCache(reader, token);
  return { token, sessionId: created.session.sessionId, revision: created.revision };
}

async function sessionAt(client: SessionClient, token: string) {
  const result = await client.validate(token);
  return result.kind === "valid" ? result.session : expect.fail(result.kind);
}

async function untilRole(token: string, role: string | undefined) {
  await eventually(async () => (await sessionAt(reader, token)).attributes.get("role") === role);
}

describe("another service's cache", () => {
  it.each([
    ["a changed attribute", DEMOTE, "viewer"],
    ["a removed attribute", { remove: ["role"] }, undefined],
  ])("sees %s without an option", async (_, change, role) => {
    const { token, sessionId } = await logIn();

    await writer.update(sessionId, change);

    await untilRole(token, role);
    expect((await sessionAt(reader, token)).version).toBe(2);
  });

  it("sees the change of a generated client that sets no flag", async () => {
    const { token, sessionId } = await logIn();

    await authority.api.update({ sessionId, set: new Map([["role", "viewer"]]) });

    await untilRole(token, "viewer");
    expect((await sessionAt(reader, token)).version).toBe(2);
  });

  it("is repaired by repeating an unannounced change with invalidateCaches", async () => {
    const { token, sessionId } = await logIn();
    await writer.update(sessionId, { ...DEMOTE, invalidateCaches: false });
    expect((await sessionAt(reader, token)).version).toBe(1);

    await writer.update(sessionId, { ...DEMOTE, invalidateCaches: true });

    await untilRole(token, "viewer");
    expect((await sessionAt(reader, token)).version).toBe(2);
  });

  it("has the current version after one conflict with an unannounced write", async () => {
    const { token, sessionId } = await logIn();
    await writer.update(sessionId, PRIVATE);
    async function compareAndSet() {
      const { version } = await sessionAt(reader, token);
      return await reader.update(sessionId, { ...DEMOTE, expectedVersion: version });
    }

    await expect(compareAndSet()).rejects.toMatchObject({ reason: "version-conflict" });

    expect((await compareAndSet()).session.version).toBe(3);
  });
});

describe("the number of events of an update", () => {
  const MODES = [undefined, "any-change", true, false] as const;

  it.each<[string, UpdateOptions, number[]]>([
    ["a new value", DEMOTE, [1, 1, 1, 0]],
    ["the same value", SAME, [0, 0, 1, 0]],
    ["an absent key's removal", { remove: ["cart"], removePrivate: ["cart"] }, [0, 0, 1, 0]],
    ["nothing", {}, [0, 0, 1, 0]],
    ["a private attribute", PRIVATE, [0, 1, 1, 0]],
    ["the same idle timeout", LONGER, [0, 1, 1, 0]],
    ["a shorter idle timeout", { idleTimeoutMs: 60_000 }, [1, 1, 1, 1]],
  ])("with %s, by default and for each invalidateCaches", async (_, change, expected) => {
    const counts: number[] = [];
    for (const invalidateCaches of MODES) {
      const { sessionId, revision: before } = await logIn();
      const options = invalidateCaches === undefined ? change : { ...change, invalidateCaches };
      const { revision } = await writer.update(sessionId, options);
      counts.push((revision?.sequence ?? NaN) - (before?.sequence ?? NaN));
    }

    expect(counts).toEqual(expected);
  });

  it("is one for a forced event and its retry, which leave the version unchanged", async () => {
    const { sessionId } = await logIn();
    const forced = { ...SAME, invalidateCaches: true, requestId: "forced" };
    const first = await writer.update(sessionId, forced);

    const retry = await writer.update(sessionId, forced);

    expect([retry.revision, retry.session.version]).toEqual([first.revision, 1]);
  });
});
