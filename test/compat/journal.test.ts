// A release writes a revocation journal, and Redis is then restored from an earlier backup. The
// current build must bring back every revocation from that journal.

import { cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";
import { beforeAll, describe, expect, it } from "vitest";

import { keyedConfiguration } from "../kit/deployment/encryption-keys.ts";
import { deployment, suiteDeployment } from "../kit/deployment/vitest.ts";
import { createTemporaryFolder } from "../kit/process/compile.ts";
import { backUp } from "../kit/redis/snapshots.ts";
import type { RedisServer } from "../kit/redis/start-redis.ts";
import { eventually } from "../kit/time/eventually.ts";
import { idOf } from "./releases/12c9e9ef/data.ts";
import { Build, CURRENT, outputOf, PATIENT } from "./support/build.ts";
import { isSince, isSupported, releasesSince } from "./support/releases.ts";

const OLD_ID = "an-id-from-the-old-store";

describe.each(releasesSince("88e20c3d"))("the journal of release $name", ({ name }) => {
  const suite = suiteDeployment();
  const release = new Build(name);
  const folder = createTemporaryFolder("journals");
  const tokens = new Map<string, string>();
  let server: RedisServer;
  let restoreBackup: () => Promise<void>;

  beforeAll(async () => {
    server = await suite.startRedis();
    const env = { COATCHECK_REDIS_URL: server.url, COATCHECK_JOURNAL_DIR: join(folder, "written") };
    const { child, address } = await release.serve(suite, env);
    await using client = await release.connect(suite, { address });
    for (const subject of ["session", "rotation", "subject", "client", "untouched"]) {
      tokens.set(subject, (await client.create({ subject, clientId: subject })).token.reveal());
    }
    restoreBackup = await backUp(server);

    await client.revoke({ token: tokens.get("session") ?? "" });
    await client.rotate(tokens.get("rotation") ?? "", { trigger: "privilege-change" });
    await client.revokeSubject("subject");
    await client.revokeTenant({ clientId: "client" });
    const incident = ["incident", "set", "--lasts", "1h", "--stop-creating"];
    await outputOf(release.start(["--target", address, ...incident]));
    await child.kill("SIGTERM");
  });

  /** Restores the backup, and returns the variables for a copy of the journal. */
  async function goBack() {
    await restoreBackup();
    const copy = mkdtempSync(join(folder, "copy-"));
    cpSync(join(folder, "written"), copy, { recursive: true });
    return { COATCHECK_REDIS_URL: server.url, COATCHECK_JOURNAL_DIR: copy };
  }

  /** Returns the variables of an instance that shows what `coatcheck restore` alone has applied. */
  function withoutJournal() {
    // This Redis has only the backup's snapshot.
    return { COATCHECK_REDIS_URL: server.url, COATCHECK_REDIS_SKIP_CHECKS: "persistence" };
  }

  async function expectReplayed(env: Record<string, string>): Promise<void> {
    const { address } = await CURRENT.serve(deployment, env);
    await using client = deployment.sdk(address);
    await client.ready();

    for (const [subject, token] of tokens) {
      expect(await client.validate(token), subject).toMatchObject(
        subject === "untouched" ? { kind: "valid" } : { outcome: "revoked" },
      );
    }
    await expect(client.create({ subject: "ada" })).rejects.toThrow(/incident/i);
  }

  /** Runs `coatcheck restore`, and returns its result and the progress that it stored. */
  async function restore(build: Build) {
    const output = await outputOf(build.start(["--json", "restore"], await goBack()));
    const redis = new Redis(server.url);
    const keys = (await redis.keys("*}:j:*")).sort();
    const lines = await redis.mget(keys).finally(() => redis.quit());
    return { ...(JSON.parse(output) as object), journals: undefined, keys, lines };
  }

  it("is replayed by a current instance at startup", async () => {
    await expectReplayed(await goBack());
  });

  it("is applied by the current coatcheck restore as by the release's", async () => {
    const before = await restore(release);

    expect(await restore(CURRENT)).toMatchObject(before);
    await expectReplayed(withoutJournal());
  });

  /** Has `build` import a session and revoke it, and returns the variables for its journal. */
  async function journalRevokedImport(build: Build) {
    const env = await goBack();
    const { child, address } = await build.serve(deployment, env);
    await using client = await build.connect(deployment, { address });
    await outputOf(build.start(["--target", address, "incident", "end"]));
    // An instance learns of the end from each partition's log, shortly after the command.
    await eventually(() => client.create({ subject: "bob" }));
    await client.importSession(OLD_ID, { subject: "ada" });
    await client.revokeSubject("ada");
    await child.kill("SIGTERM");
    return env;
  }

  async function importAgain(build: Build, env: Record<string, string>): Promise<string> {
    const { child, address } = await build.serve(deployment, env);
    try {
      await using client = await build.connect(deployment, { address });
      return await client.importSession(OLD_ID, { subject: "ada" });
    } finally {
      await child.kill("SIGTERM");
    }
  }

  if (isSupported(name)) {
    it("may share its directory with the current build's imports", async () => {
      const env = await journalRevokedImport(CURRENT);
      await restoreBackup();

      await outputOf(release.start(["restore"], env));

      expect(await importAgain(release, env)).toBe("ended");
    });
  }

  if (isSince(name, "e436f6c3")) {
    const recordsUpdates = isSince(name, "483b531e");

    it(`${recordsUpdates ? "revokes" : "does not revoke"} a session whose updateSubject is lost`, async () => {
      const env = await goBack();
      const { child, address } = await release.serve(deployment, env);
      const writer = await release.connect(deployment, { address });
      const update = await writer.updateSubject("untouched", { set: { role: "guest" } });
      expect(update.updatedCount).toBe(1);
      await child.kill("SIGTERM");
      await restoreBackup();

      const client = deployment.sdk(await CURRENT.serve(deployment, env));
      await client.ready();

      expect(await client.validate(tokens.get("untouched"))).toMatchObject(
        recordsUpdates ? { outcome: "revoked" } : { kind: "valid" },
      );
    });

    it("keeps a revoked import ended, whichever build has restored it", async () => {
      const env = await journalRevokedImport(release);

      for (const build of [release, CURRENT]) {
        await restoreBackup();
        await outputOf(build.start(["restore"], env));

        const outcome = await importAgain(CURRENT, withoutJournal());
        expect(outcome, build.name).toBe("ended");
      }
    });
  }

  if (isSince(name, "89ad1710")) {
    it("revokes a session whose logout found no record", async () => {
      const env = await goBack();
      const { child, address } = await release.serve(deployment, env);
      const writer = await release.connect(deployment, { address });
      const token = tokens.get("untouched") ?? "";
      await server.admin.del(await server.admin.keys(`*}:s:${idOf(token)}`));
      expect(await writer.revoke({ token })).toMatchObject({ found: false });
      await child.kill("SIGTERM");
      await restoreBackup();

      const client = deployment.sdk(await CURRENT.serve(deployment, env));
      await client.ready();

      expect(await client.validate(token)).toMatchObject({ outcome: "revoked" });
    });
  }

  it.each(["lost", "overflow"])(
    "is refused if it has a recent marker of the kind %s",
    async (kind) => {
      const env = await goBack();
      // The release's marker is an empty file. Its modification time is the time of the loss.
      writeFileSync(join(env.COATCHECK_JOURNAL_DIR, `cc.${kind}.incomplete`), "");

      await expect(outputOf(CURRENT.start(["restore"], env))).rejects.toThrow(
        /with 1\n.*incomplete/,
      );
    },
  );
});

it.each([
  { writer: "current", restorer: "current", count: 200, kind: "valid" },
  ...releasesSince("483b531e").flatMap(({ name }) => {
    // Only an update's proof shows that the restored session has the role already.
    const kind = isSince(name, "89ad1710") ? "valid" : "invalid";
    return [
      { writer: name, restorer: "current", count: 2, kind },
      ...(isSupported(name) ? [{ writer: "current", restorer: name, count: 2, kind }] : []),
    ];
  }),
])(
  "leaves sessions $kind if $writer journals an unchanged role and $restorer restores",
  async ({ writer, restorer, count, kind }) => {
    const server = await deployment.startRedis();
    const { path } = deployment.configurationFile({
      ...keyedConfiguration(deployment, { ids: ["a"], write: "a" }),
      limits: PATIENT,
    });
    const env = {
      COATCHECK_REDIS_URL: server.url,
      COATCHECK_JOURNAL_DIR: deployment.folder(),
      COATCHECK_CONFIG: path,
    };
    const instance = await new Build(writer).serve(deployment, env);
    const client = await new Build(writer).connect(deployment, instance);
    const set = { role: "member" };
    const logins = [];
    for (let user = 0; user < count; user += 1)
      logins.push(await client.create({ subject: `user${user}`, attributes: set }));
    const restoreBackup = await backUp(server);
    for (const { session } of logins) await client.updateSubject(session.subject, { set });
    await instance.child.kill("SIGTERM");
    await restoreBackup();

    await outputOf(new Build(restorer).start(["restore"], env));

    const reader = await CURRENT.connect(deployment, await CURRENT.serve(deployment, env));
    for (const { token } of logins) expect((await reader.validate(token.reveal())).kind).toBe(kind);
  },
);
