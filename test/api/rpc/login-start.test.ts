// P-170 and P-171 at the authority. adapters/web/login-race.test.ts tests them through the adapters.

import { StoreUnavailableError } from "#server/store/store-error.ts";
import type { LoginStart, Revision, SessionClient } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import type { InstanceOptions } from "../../kit/deployment/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { wrappedStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

async function start(options: InstanceOptions = {}) {
  const authority = await deployment.startAuthority(options);
  await eventually(() => authority.isReady);
  const sessions = deployment.sdk(authority);
  const { revision } = await sessions.create({ subject: "ada" });
  return { authority, sessions, loginStart: { position: [revision], ageMs: 0 } };
}

async function demote(sessions: SessionClient, requestId = ""): Promise<Revision> {
  const { revision } = await sessions.updateSubject("ada", { set: { role: "guest" }, requestId });
  return revision ?? expect.fail();
}

function outcome(sessions: SessionClient, loginStart: LoginStart): Promise<unknown> {
  return sessions.create({ subject: "ada", loginStart }).then(
    () => "created",
    (error: unknown) => (error as { metadata: Map<string, string> }).metadata.get("login_marker"),
  );
}

describe("a login's own updateSubject", () => {
  it("is skipped together with its attempt that failed halfway", async () => {
    let announcements = 0;
    const { sessions, loginStart } = await start({
      createStore: wrappedStore({
        after: (method) => {
          if (method === "announceChange" && ++announcements === 2)
            throw new StoreUnavailableError("Redis has gone", "unknown");
        },
      }),
    });

    const own = await demote(sessions);

    expect(announcements).toBe(5);
    expect(await outcome(sessions, { ...loginStart, ownCalls: [own] })).toBe("created");
    expect(await outcome(sessions, loginStart)).toBe("changed");
  });

  it("is skipped by an instance that has read only its first event", async () => {
    let isReadable = true;
    const { sessions, loginStart } = await start({
      createStore: (options) => {
        let announcements = 0;
        const real = wrappedStore({
          before: (method) => {
            if (method === "announceChange" && ++announcements === 2) isReadable = false;
            if (method === "create") isReadable = true;
          },
        })(options);
        const log: typeof real.log = {
          pullHistory: (...args) => real.log.pullHistory(...args),
          pull: (...args) =>
            isReadable
              ? real.log.pull(...args)
              : Promise.reject(new StoreUnavailableError("The log is not read", "no")),
          onNotification: (listener) =>
            real.log.onNotification((...args) => {
              if (isReadable) listener(...args);
            }),
        };
        return { ...real, log };
      },
    });

    const own = await demote(sessions);

    expect(await outcome(sessions, { ...loginStart, ownCalls: [own] })).toBe("created");
  });

  it("does not excuse an event with the same sequence in another partition or generation", async () => {
    const { sessions, loginStart } = await start();
    const { revision = expect.fail() } = await sessions.revokeSubject("ada");
    const ownCalls = [
      { ...revision, partition: (revision.partition + 1) % 16 },
      { ...revision, generation: revision.generation - 1 },
    ];

    expect(await outcome(sessions, { ...loginStart, ownCalls })).toBe("revoked");
  });
});

describe("a login's start", () => {
  it("is unchecked without its partition, and does not expire", async () => {
    const { sessions, loginStart } = await start();

    expect(await outcome(sessions, { position: [], ageMs: 0 })).toBe("unchecked");
    expect(await outcome(sessions, { ...loginStart, ageMs: 3_600_000 })).toBe("created");
  });

  it("counts the time in which its request can be under way", async () => {
    const { sessions, loginStart } = await start();

    await sessions.revokeTenant({ createdBeforeMs: Date.now() - 5_000 });

    expect(await outcome(sessions, loginStart)).toBe("revoked");
    await sessions.create({ subject: "ada", loginStart, deadlineMs: 2_000 });
  });

  it("is not compared on a retry", async () => {
    const { authority } = await start();
    const request = { tenantId: "acme", subject: "bob", requestId: "r" };
    const retry = { ...request, retrySecret: Buffer.alloc(32) };
    const { token } = await authority.api.create(retry);

    const loginStart = { position: [], age: undefined, ownCalls: [] };
    expect(await authority.api.create({ ...retry, loginStart })).toMatchObject({ token });
  });

  it("is rejected if it is too long, or where it would have no effect", async () => {
    const { sessions, loginStart } = await start();
    const { token } = await sessions.create();
    const many = Array.from({ length: 101 }, () => loginStart.position).flat();

    for (const field of ["position", "ownCalls"]) {
      await expect(
        sessions.create({ subject: "ada", loginStart: { ...loginStart, [field]: many } }),
      ).rejects.toMatchObject({ reason: "invalid-field" });
    }
    await expect(sessions.rotate(token, { trigger: "login", loginStart })).rejects.toThrow(
      /without bindSubject/,
    );
  });
});
