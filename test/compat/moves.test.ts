// The marks for sessions that have not moved (P-172), with an instance of a release.

import { randomUUID } from "node:crypto";

import { session, SessionStore } from "@coatcheck/client/express-session";
import expressSession from "express-session";
import { describe, expect, it } from "vitest";

import { startApplication } from "../adapters/express-session/application.ts";
import { Visitor } from "../adapters/express-session/visitor.ts";
import { importOne } from "../kit/clients/migration.ts";
import { invoke } from "../kit/clients/session-api.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import { backUp } from "../kit/redis/snapshots.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

describe.each(SUPPORTED)("an instance of release $name", ({ name }) => {
  it("moves the sessions of a current adapter, except those of a revoked user", async () => {
    const sessions = deployment.sdk(await new Build(name).serve(deployment));
    const oldStore = new expressSession.MemoryStore();
    const options = { secret: "old", resave: false, saveUninitialized: false };
    const old = await startApplication(expressSession({ ...options, store: oldStore }));
    const [visitor, banned] = [new Visitor([old]), new Visitor([old])];
    const { id } = await visitor.logIn(7);
    await banned.logIn(8);
    const store = new SessionStore(sessions, { oldStore });

    visitor.instances = banned.instances = [
      await startApplication(session(sessions, { ...options, store, subject: "passport" })),
    ];

    expect(await store.get(id)).toMatchObject({ passport: { user: 7 } });
    expect((await visitor.open()).user).toEqual({ id: 7 });
    await sessions.revokeSubject(8);
    expect((await banned.open()).user).toBeUndefined();
  });

  it.for([
    { writer: CURRENT, reader: new Build(name), title: "replays a current instance's marks" },
    {
      writer: new Build(name),
      reader: CURRENT,
      title: "journals marks that a current one replays",
    },
  ])("$title", async ({ writer, reader }) => {
    const redis = await deployment.startRedis();
    const environment = { COATCHECK_JOURNAL_DIR: deployment.folder() };
    const first = await writer.serveRedis(deployment, redis.url, environment);
    const { client } = deployment.api(first);
    await invoke(client.registerMigration.bind(client), { tenantIds: ["acme"] });
    const restore = await backUp(redis);
    await deployment.sdk(first).revokeSubject("ada");
    await deployment.sdk(first).updateSubject("bob", { set: { role: "guest" } });
    await first.child.kill("SIGTERM");
    await restore();

    const second = await reader.serveRedis(deployment, redis.url, environment);
    await eventually(() =>
      Promise.all(["ada", "bob"].map((each) => deployment.sdk(second).list(each))),
    );
    await second.child.kill("SIGTERM");

    // This instance has no journal, so only the replay can have restored a mark.
    const api = deployment.api(await deployment.startAuthority({ redis: { url: redis.url } }));
    const refused = [];
    for (const subject of ["ada", "bob", "cy"]) {
      const key = { tenantId: "acme", foreignId: randomUUID() };
      refused.push(
        (await importOne(api, key, { session: { subject }, move: {} })).refusal !== undefined,
      );
    }
    expect(refused).toEqual([true, true, false]);
  });
});
