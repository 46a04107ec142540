// S-65 on Redis: a password reset stops logins in progress, also through a failover or a restore.

import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

import type { Revision, SessionClient } from "@coatcheck/client";
import { session } from "@coatcheck/client/express-session";
import express, { type RequestHandler } from "express";
import passports from "passport";
import { Strategy as LocalStrategy } from "passport-local";
import { describe, expect, it } from "vitest";

import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { SEED } from "../../kit/random/seed.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";

const UNCHECKED = { reason: "behind", metadata: new Map([["login_marker", "unchecked"]]) };
const REVOKED = { reason: "session-not-live", metadata: new Map([["login_marker", "revoked"]]) };

async function startInstance(redisUrl: string, env: Record<string, string> = {}) {
  const instance = await deployment.startAuthorityProcess({ redisUrl, env });
  const sessions = deployment.sdk(instance, { deadlineMs: 30_000 });
  await eventually(() => sessions.list("ada"));
  return { ...instance, sessions };
}

async function untilHeard(sessions: SessionClient | undefined, revision: Revision | undefined) {
  const { partition, generation, sequence } = revision ?? expect.fail();
  await eventually(() => {
    const applied = sessions?.status().partitions[partition]?.applied;
    return applied?.generation === generation && applied.sequence >= sequence;
  });
}

/** A user, whose `onRead` runs between the read of the password and the end of its check. */
interface User {
  password: string;
  onRead?: (() => Promise<unknown>) | undefined;
}

async function startApplication(sessions: SessionClient, users: User[], isGuarded: boolean) {
  const passport = new passports.Passport().use(
    new LocalStrategy((id, given, done) => {
      const { password, onRead } = users[Number(id)] ?? {};
      Promise.resolve(onRead?.()).then(() => {
        done(null, given === password && { id });
      }, done);
    }),
  );
  passport.serializeUser((user, done) => {
    done(null, (user as { id: string }).id);
  });
  const app = express()
    .use(
      session(sessions, {
        subject: "passport",
        cookie: { secure: false },
        ...(isGuarded && { guardLogin: ({ path }) => path === "/login" }),
      }),
    )
    .get("/", (_request, response) => response.end())
    .post(
      "/login",
      passport.authenticate("local", { failureRedirect: "/" }) as RequestHandler,
      (_request, response) => response.end(),
    )
    .set("env", "test");
  return `http://127.0.0.1:${await listenDuringTest(createServer(app))}`;
}

async function logInAt(origin = "", ...[id, password, headers = {}]: [number, string, object?]) {
  const init = { method: "POST", redirect: "manual", headers: { ...headers } } as const;
  const response = await fetch(`${origin}/login?username=${id}&password=${password}`, init);
  await response.text();
  return response.status;
}

/** Races a login with the old password against a reset, once for each user. */
async function race(count: number, isGuarded: boolean) {
  const { url } = await deployment.startRedis();
  // A validation may take half of the bound.
  const env = { COATCHECK_MAX_STALENESS: "30s" };
  const instances = await Promise.all([startInstance(url, env), startInstance(url, env)]);
  const users = Array.from({ length: count }, (): User => ({ password: "old" }));
  const origins = await Promise.all(
    instances.map(({ sessions }) => startApplication(sessions, users, isGuarded)),
  );
  const random = seededRandom(SEED);
  const totals = { survivors: 0, refusedDuringReset: 0, refusedAfterReset: 0 };

  async function raceOnce(user: User, id: number): Promise<void> {
    // A reset goes through the other instance than the login.
    const { sessions } = instances[(id + 1) % 2] ?? expect.fail();
    async function reset(): Promise<Revision | undefined> {
      user.password = "new";
      const revoking = asAnotherCaller(() => sessions.revokeSubject(String(id)));
      return (await revoking).revision;
    }
    const visit = id % 4 < 2 ? await fetch(origins[0] ?? "") : undefined;
    const cookie = visit?.headers.getSetCookie()[0]?.split(";")[0] ?? "";
    let resetting: Promise<unknown> | undefined;
    // The reset ends before the login goes on, or starts at about the time of its creation.
    user.onRead = async () => {
      resetting = id % 3 === 0 ? reset() : sleep(random() * 40).then(reset);
      await (id % 3 === 0 ? resetting : sleep(random() * 20));
    };

    const status = await logInAt(origins[id % 2], id, "old", { cookie });
    await resetting;

    expect([200, 401]).toContain(status);
    if (status === 401) totals.refusedDuringReset += 1;
    totals.survivors += (await sessions.list(String(id))).sessions.length;
    user.onRead = undefined;
    const revision = await reset();
    // Without a marker, a login is checked from the position that its client has heard of.
    if (!isGuarded) await untilHeard(instances[id % 2]?.sessions, revision);
    if ((await logInAt(origins[id % 2], id, "new")) !== 200) totals.refusedAfterReset += 1;
  }

  const pending = users.entries();
  await Promise.all(
    Array.from({ length: 8 }, async () => {
      for (const [id, user] of pending) await raceOnce(user, id);
    }),
  );
  return totals;
}

describe("a slow Passport login on two instances", () => {
  it.each([false, true])(
    "never survives a race with a reset, and no later login is refused (guardLogin: %s)",
    async (isGuarded) => {
      const races = repetitions(1_000, 30);
      const totals = await race(races, isGuarded);

      expect(totals).toMatchObject({ survivors: 0, refusedAfterReset: 0 });
      expect(totals.refusedDuringReset).toBeGreaterThanOrEqual(races / 3);
    },
    240_000,
  );

  it("is never refused for the resets and role changes of other users", async () => {
    const { url } = await deployment.startRedis();
    const env = { COATCHECK_MAX_STALENESS: "30s" };
    const instances = await Promise.all([startInstance(url, env), startInstance(url, env)]);
    const count = repetitions(2_000, 60);
    /** During each check of a password, both instances write events for other users. */
    function userOf(id: number): User {
      const changes = instances.flatMap(({ sessions }, index) => [
        () => sessions.revokeSubject(`reset-${id}-${index}`),
        () => sessions.updateSubject(`demoted-${id}-${index}`, { set: { role: "guest" } }),
      ]);
      return {
        password: "right",
        onRead: () => Promise.all(changes.map((change) => asAnotherCaller(change))),
      };
    }
    const users = Array.from({ length: count }, (_, id) => userOf(id));
    const origins = await Promise.all(
      instances.map(({ sessions }) => startApplication(sessions, users, false)),
    );
    const statuses: number[] = [];

    const pending = users.keys();
    await Promise.all(
      Array.from({ length: 8 }, async () => {
        for (const id of pending) statuses.push(await logInAt(origins[id % 2], id, "right"));
      }),
    );

    expect(statuses).toEqual(Array(count).fill(200));
  }, 240_000);

  it("is unavailable if a failover overtakes it, and works as soon as that is over", async () => {
    const redis = await deployment.startRedis({ topology: "replicated" });
    const { sessions } = await startInstance(redis.url, { COATCHECK_MAX_STALENESS: "30s" });
    const user: User = { password: "old" };
    const origin = await startApplication(sessions, [user], false);
    await sessions.ready();
    for (const replica of redis.replicas) await replica.untilReplicaOf(redis.primary);
    user.onRead = async () => {
      user.onRead = undefined;
      await redis.failOverLosingWrites(async () => {
        user.password = "new";
        await asAnotherCaller(() => sessions.revokeSubject("0"));
      });
      redis.redirectEndpoint();
      await eventually(() => sessions.list("0"));
      // This reads the new log. Until then, the instance still knows of the reset.
      await sessions.beginLogin();
    };

    expect(await logInAt(origin, 0, "old")).toBe(503);

    expect((await sessions.list("0")).sessions).toEqual([]);
    expect(await logInAt(origin, 0, "new")).toBe(200);
  });
});

describe("a login in progress of a subject without sessions", () => {
  it("is unavailable after a failover that lost the reset", async () => {
    const redis = await deployment.startRedis({ topology: "replicated" });
    const { sessions } = await startInstance(redis.url);
    const loginMarker = await sessions.beginLogin();
    for (const replica of redis.replicas) await replica.untilReplicaOf(redis.primary);

    await redis.failOverLosingWrites(async () => {
      await sessions.revokeSubject("ada");
    });
    redis.redirectEndpoint();
    await eventually(() => sessions.list("ada"));
    // This reads the new log. Until then, the instance still knows of the reset.
    const newMarker = await sessions.beginLogin();

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(UNCHECKED);
    expect((await sessions.list("ada")).sessions).toEqual([]);
    await sessions.create({ subject: "ada", loginMarker: newMarker });
  });

  it("is unavailable after a restore and a replay of the journal", async () => {
    const redis = await deployment.startRedis();
    const env = { COATCHECK_JOURNAL_DIR: deployment.folder() };
    const before = await startInstance(redis.url, env);
    const { token } = await before.sessions.create({ subject: "bob" });
    const loginMarker = await before.sessions.beginLogin();
    const restore = await backUp(redis);
    await before.sessions.revokeSubject("ada");
    await before.sessions.revokeSubject("bob");
    await before.child.kill();
    await restore();

    const { sessions } = await startInstance(redis.url, env);

    expect(await sessions.validate(token)).toMatchObject({ outcome: "revoked" });
    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(UNCHECKED);
    await sessions.create({ subject: "ada", loginMarker: await sessions.beginLogin() });
  });

  it("is refused if the log no longer has the reset, and unavailable where it was never read", async () => {
    const redis = await deployment.startRedis();
    const { sessions } = await startInstance(redis.url);
    const loginMarker = await sessions.beginLogin();
    const { revision } = await sessions.revokeSubject("ada");

    const logs = await redis.admin.keys("*:log");
    await redis.admin.del(logs);

    expect([logs.length, revision?.sequence]).toEqual([1, 1]);
    const login = { subject: "ada", loginMarker };
    await expect(sessions.create(login)).rejects.toMatchObject(REVOKED);
    await expect((await startInstance(redis.url)).sessions.create(login)).rejects.toMatchObject(
      UNCHECKED,
    );
  });

  it("is checked by an instance that started after its marker", async () => {
    const { url } = await deployment.startRedis();
    const env = { COATCHECK_MAX_STALENESS: "30s" };
    const { sessions: first } = await startInstance(url, env);
    const loginMarker = await first.beginLogin();
    await first.revokeSubject("ada");

    const { sessions } = await startInstance(url, env);

    await expect(sessions.create({ subject: "ada", loginMarker })).rejects.toMatchObject(REVOKED);
    await sessions.create({ subject: "bob", loginMarker });
  });
});
