// The express-session replacement beside the SDK and the authority of release 88e20c3d.

import { sessionIdOf } from "@coatcheck/client";
import type * as Replacement from "@coatcheck/client/express-session";
import { expect, it, onTestFinished } from "vitest";

import { startApplication } from "../adapters/express-session/application.js";
import { changing, collectWarnings } from "../adapters/express-session/shop.js";
import { Visitor } from "../adapters/express-session/visitor.js";
import { LONG_TIMING } from "../kit/deployment/timing.js";
import { deployment } from "../kit/deployment/vitest.js";
import { Build, CURRENT } from "./support/build.js";

const HOUR_MS = 3_600_000;
const RELEASE = new Build("88e20c3d");

async function deploy(authority: Build, options: Replacement.SessionOptions = {}) {
  const { address: target } = await authority.serve(deployment);
  return async (build: Build) => {
    const { createSessionClient } = await build.loadSdk();
    const names = { tenantId: "acme", clientName: "shop", ...LONG_TIMING.client };
    const sessions = createSessionClient({ target, credentials: "plaintext", ...names });
    onTestFinished(() => sessions.close());
    const adapter = await build.loadAdapter<typeof Replacement>("express-session");
    const all = { saveUninitialized: false, cookie: { maxAge: HOUR_MS }, ...options };
    const server = await startApplication(adapter.session(sessions, all), (app) => {
      app.get(
        "/remember",
        changing((request) => (request.session.cookie.maxAge = 2 * HOUR_MS)),
      );
    });
    async function stored({ token = "" }: Visitor) {
      const session = await sessions.get(sessionIdOf(token) ?? "");
      return { ...session, idleMs: (session.idleExpiresAtMs ?? 0) - session.lastSeenAtMs };
    }
    return { sessions, adapter, server, stored };
  };
}

it("keeps the deadline and policy of a longer maxAge at an older authority", async () => {
  const notAfterMs = Date.now() + 3 * HOUR_MS;
  const start = await deploy(RELEASE, { login: () => ({ notAfterMs, policy: "remember-me" }) });
  const { sessions, adapter, server, stored } = await start(CURRENT);
  const visitor = new Visitor([server]);
  const { id } = await visitor.logIn(7);
  collectWarnings();

  const responses = await Promise.all([1, 2, 3, 4].map(() => visitor.send("/remember")));

  expect(responses.map(({ status }) => status)).toContain(302);
  expect(await visitor.open()).toMatchObject({ id, user: { id: 7 } });
  const { absoluteExpiresAtMs, ...session } = await stored(visitor);
  expect(session).toMatchObject({ policy: "remember-me", idleMs: 2 * HOUR_MS });
  expect(absoluteExpiresAtMs).toBeLessThanOrEqual(notAfterMs);
  await expect(new adapter.SessionStore(sessions).destroy(id)).rejects.toMatchObject({
    reason: "not-implemented",
  });
});

it("keeps the policy's deadline at an older authority, if the login's is later", async () => {
  const notAfterMs = Date.now() + 9_000 * HOUR_MS;
  const start = await deploy(RELEASE, { login: () => ({ notAfterMs, policy: "remember-me" }) });
  const { server, stored } = await start(CURRENT);
  const visitor = new Visitor([server]);
  await visitor.logIn(7);
  const before = await stored(visitor);
  collectWarnings();

  await visitor.open("/remember");

  const after = await stored(visitor);
  expect(after.idleMs).toBe(2 * HOUR_MS);
  expect(after.absoluteExpiresAtMs).toBeLessThanOrEqual(before.absoluteExpiresAtMs);
});

it("shares sessions with an older application instance", async () => {
  const start = await deploy(CURRENT);
  const [old, current] = [await start(RELEASE), await start(CURRENT)];
  const store = new current.adapter.SessionStore(current.sessions);
  collectWarnings();

  for (const first of [old, current]) {
    const visitor = new Visitor([first.server]);
    const { id } = await visitor.logIn(7);
    visitor.instances = [current.server];
    await visitor.open("/remember");
    visitor.instances = [old.server, current.server];

    expect(await visitor.open("/set?cart=coat")).toMatchObject({
      id,
      cart: "coat",
      user: { id: 7 },
    });
    expect((await current.stored(visitor)).idleMs).toBe(2 * HOUR_MS);
  }

  const { id } = await new Visitor([old.server]).logIn(8);
  await expect(store.destroy(id)).rejects.toThrow("Cannot be sure");
});
