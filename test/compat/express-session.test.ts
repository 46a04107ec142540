// The express-session replacement with the sessions of a release.

import { sessionIdOf } from "@coatcheck/client";
import type * as Replacement from "@coatcheck/client/express-session";
import { expect, it } from "vitest";

import { startApplication } from "../adapters/express-session/application.ts";
import { changing, collectWarnings, userIdOf } from "../adapters/express-session/shop.ts";
import { Visitor } from "../adapters/express-session/visitor.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const HOUR_MS = 3_600_000;

async function start(
  build: Build,
  authority: { readonly address: string },
  more: Partial<Replacement.SessionOptions> = {},
) {
  const sessions = await build.connect(deployment, authority);
  const adapter = await build.loadAdapter<typeof Replacement>("express-session");
  const options = {
    ...build.passportSubject,
    saveUninitialized: false,
    cookie: { maxAge: HOUR_MS },
    ...more,
  };
  const server = await startApplication(adapter.session(sessions, options), (app) => {
    app.get(
      "/remember",
      changing((request) => (request.session.cookie.maxAge = 2 * HOUR_MS)),
    );
  });
  async function idleMsOf({ token = "" }: Visitor): Promise<number> {
    const session = await sessions.get(sessionIdOf(token) ?? "");
    return (session.idleExpiresAtMs ?? 0) - session.lastSeenAtMs;
  }
  return { server, idleMsOf, openStore: () => new adapter.SessionStore(sessions) };
}

it.each(SUPPORTED)("shares sessions with an application of release $name", async ({ name }) => {
  const authority = await CURRENT.serve(deployment);
  const [old, current] = [await start(new Build(name), authority), await start(CURRENT, authority)];

  for (const [first, other] of [
    [old, current],
    [current, old],
  ] as const) {
    const visitor = new Visitor([first.server]);
    const { id } = await visitor.logIn(7);
    visitor.instances = [other.server];
    await visitor.open("/remember");
    visitor.instances = [old.server, current.server];

    expect(await visitor.open("/set?cart=coat")).toMatchObject({
      id,
      cart: "coat",
      user: { id: 7 },
    });
    expect(await current.idleMsOf(visitor)).toBe(2 * HOUR_MS);
    await other.openStore().destroy(id);
    expect(await first.openStore().get(id)).toBeNull();
  }
});

it("ends a login that 0.5.0 stored without a subject, and keeps a visitor's session", async () => {
  const authority = await CURRENT.serve(deployment);
  const old = await start(new Build("cdd485ce"), authority);
  const [user, guest] = [new Visitor([old.server]), new Visitor([old.server])];
  await user.open("/set?userId=7&cart=coat");
  await guest.open("/set?cart=coat");
  const { server } = await start(CURRENT, authority, { subject: userIdOf });
  user.instances = guest.instances = [server];
  collectWarnings();

  expect([(await user.open()).cart, (await guest.open()).cart]).toEqual([undefined, "coat"]);
  expect((await user.open("/set?userId=7&cart=hat")).cart).toBe("hat");
});

it("continues a session of release 88e20c3d, which has no label and no ceiling for its idle timeout", async () => {
  const { url } = await deployment.startRedis({ config: { appendonly: "yes" } });
  const release = new Build("88e20c3d");
  const older = await release.serveRedis(deployment, url);
  const { server } = await start(release, older);
  const visitor = new Visitor([server]);
  const [{ id }, absent] = [await visitor.logIn(7), await new Visitor([server]).logIn(8)];
  await older.child.kill("SIGTERM");
  const current = await start(CURRENT, await CURRENT.serveRedis(deployment, url));
  visitor.instances = [current.server];
  collectWarnings();

  await visitor.open("/remember");

  expect(await visitor.open("/set?cart=coat")).toMatchObject({ id, cart: "coat", user: { id: 7 } });
  expect(await current.idleMsOf(visitor)).toBe(2 * HOUR_MS);
  await expect(current.openStore().destroy(absent.id)).rejects.toThrow("Cannot be sure");
});
