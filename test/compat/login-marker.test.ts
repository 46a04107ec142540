// Login markers while an instance of a release runs beside a current one.

import { promisify } from "node:util";

import type { SessionClient } from "@coatcheck/client";
import { session, type SessionOptions } from "@coatcheck/client/express-session";
import { describe, expect, it } from "vitest";

import { startApplication } from "../adapters/express-session/application.ts";
import { changing, collectWarnings } from "../adapters/express-session/shop.ts";
import { Visitor } from "../adapters/express-session/visitor.ts";
import { asAnotherCaller } from "../kit/clients/another-caller.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

const { url } = await suiteDeployment().startRedis({ config: { appendonly: "yes" } });

/** Starts an instance of the release and a current one, and returns a client of each. */
async function startBoth(release: string) {
  const older = deployment.sdk(await new Build(release).serveRedis(deployment, url));
  const current = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
  await eventually(() => Promise.all([older.list("ada"), current.list("ada")]));
  return { older, current };
}

it.each(SUPPORTED)(
  "an instance of release $name and a current one check each other's markers",
  async ({ name }) => {
    const { older, current } = await startBoth(name);

    for (const [issuer, checker] of [
      [older, current],
      [current, older],
    ] as const) {
      const loginMarker = await issuer.beginLogin();
      await issuer.revokeSubject("ada");
      await issuer.updateSubject("bob", { set: { role: "guest" } });

      for (const [subject, cause] of [
        ["ada", "revoked"],
        ["bob", "changed"],
      ] as const) {
        await expect(checker.create({ subject, loginMarker })).rejects.toMatchObject({
          reason: "session-not-live",
          metadata: new Map([["login_marker", cause]]),
        });
      }
      expect((await checker.create({ subject: "cy", loginMarker })).session.subject).toBe("cy");
    }
  },
);

describe.each(SUPPORTED)("with an instance of release $name, a current adapter", ({ name }) => {
  /** Returns the status of a request that runs `step`, and then logs user 7 in through `sessions`. */
  async function logInAfter(
    step: () => Promise<unknown>,
    sessions: SessionClient,
    { isLoggedIn = false, ...options }: Partial<SessionOptions> & { isLoggedIn?: boolean } = {},
  ): Promise<number> {
    collectWarnings();
    const middleware = session(sessions, {
      subject: "passport",
      saveUninitialized: false,
      ...options,
    });
    const server = await startApplication(middleware, (app) => {
      app.get(
        "/run",
        changing(async (request) => {
          await step();
          await promisify<object>(request.login.bind(request) as never)({ id: 7 });
        }),
      );
    });
    const visitor = new Visitor([server]);
    if (isLoggedIn) await visitor.logIn(7);
    return (await visitor.send("/run")).status;
  }

  it("refuses a login after another caller's revocation, and not after its own", async () => {
    const { older } = await startBoth(name);
    function reset() {
      return older.revokeSubject(7);
    }
    function ban() {
      return asAnotherCaller(reset);
    }

    expect([
      await logInAfter(reset, older),
      await logInAfter(() => older.updateSubject(7, { remove: ["role"] }), older),
      await logInAfter(reset, older, { isLoggedIn: true }),
      await logInAfter(ban, older),
      await logInAfter(ban, older, { guardLogin: () => true }),
      await logInAfter(() => ban().then(reset), older, { isLoggedIn: true }),
    ]).toEqual([302, 302, 302, 401, 401, 401]);
  });

  it("logs in at a current instance after its own updateSubject at the older one", async () => {
    const { older, current } = await startBoth(name);
    function change() {
      return older.updateSubject(7, { remove: ["role"] });
    }

    expect([
      await logInAfter(change, current),
      await logInAfter(() => asAnotherCaller(() => older.revokeSubject(7)).then(change), current),
      await logInAfter(() => change().then(() => asAnotherCaller(change)), current),
      await logInAfter(() => asAnotherCaller(change).then(change), current),
    ]).toEqual([302, 401, 401, 401]);
  });
});
