// P-144 on Redis: with default options, no profile refresh outlives a revocation of its user.

import { createServer } from "node:http";

import { session } from "@coatcheck/client/express-session";
import express, { type RequestHandler } from "express";
import passports from "passport";
import { expect, it } from "vitest";

import { Visitor } from "../../adapters/express-session/visitor.ts";
import { asAnotherCaller } from "../../kit/clients/another-caller.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import { repetitions } from "../../kit/random/scale.ts";
import { SEED } from "../../kit/random/seed.ts";
import { seededRandom } from "../../kit/random/seeded-random.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** Starts an authority instance and an application, which calls `onReplaced` within `req.login`. */
async function startInstance(redisUrl: string, onReplaced: (id: number) => unknown) {
  // A validation may take half of the bound.
  const env = { COATCHECK_MAX_STALENESS: "30s" };
  const authority = await deployment.startAuthorityProcess({ redisUrl, env });
  const sessions = deployment.sdk(authority, { deadlineMs: 30_000 });
  await eventually(() => sessions.list("ada"));
  const passport = new passports.Passport();
  passport.serializeUser((user, done) => {
    Promise.resolve((user as { id: number }).id)
      .then(onReplaced)
      .then(() => {
        done(null, user);
      }, done);
  });
  passport.deserializeUser((user: object, done) => {
    done(null, user);
  });
  const app = express()
    .use(session(sessions, { subject: "passport" }), passport.session() as RequestHandler)
    .get("/", (request, response, next) => {
      const user = "id" in request.query ? { id: Number(request.query["id"]) } : request.user;
      if (user === undefined) response.sendStatus(401);
      else request.login(user, next);
    })
    .use((_request, response) => response.end())
    .set("env", "test");
  const server = createServer(app);
  await listenDuringTest(server);
  return { sessions, server };
}

it("leaves no user logged in after races of revokeSubject against req.login(req.user)", async () => {
  const { url } = await deployment.startRedis();
  const hooks = new Map<number, () => unknown>();
  const instances = await Promise.all(
    [0, 1].map(() => startInstance(url, (id) => hooks.get(id)?.())),
  );
  const random = seededRandom(SEED);
  let survivors = 0;

  async function race(id: number): Promise<void> {
    // Half of the revocations use the client that serves the refresh.
    const { sessions } = instances[id % 2] ?? expect.fail();
    const browser = new Visitor(instances.map(({ server }) => server));
    expect(await browser.read(`/?id=${id}`)).toBe("200 ");
    const revocation = { isDone: false, call: undefined as Promise<unknown> | undefined };
    function revoke() {
      return (revocation.call ??= asAnotherCaller(() => sessions.revokeSubject(id)).finally(
        () => (revocation.isDone = true),
      ));
    }
    // The revocation ends before the creation, starts with it, or starts at any time.
    if (id % 3 === 0) hooks.set(id, revoke);
    else if (id % 3 === 1) hooks.set(id, () => [revoke()]);
    else setTimeout(() => [revoke()], random() * 60);

    while (!revocation.isDone) expect(await browser.read("/")).toMatch(/^(?:200|401) /);

    await revocation.call;
    survivors += (await sessions.list(id)).sessions.length;
  }

  const pending = Array.from({ length: repetitions(1_000, 30) }).keys();
  await Promise.all(
    Array.from({ length: 8 }, async () => {
      for (const index of pending) await race(index + 1);
    }),
  );

  expect(survivors).toBe(0);
}, 240_000);
