// Redis only: which of the manual's backup methods open a log generation.

import { execFile } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";

import { SessionAuthorityError, type SessionClient } from "@coatcheck/client";
import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { docsCodeBlock } from "../../kit/docs/code-blocks.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { eventually } from "../../kit/time/eventually.ts";

const PARTITIONS = 16;
const UNDISTURBED = { marker: "accepted", gaps: [] };
const DISTURBED = { marker: "unchecked", gaps: ["new-generation"] };

async function connect({ url }: RedisServer): Promise<SessionClient> {
  const sessions = deployment.sdk(await deployment.startAuthority({ redis: { url } }));
  await eventually(() => sessions.create({ subject: "ada" }));
  return sessions;
}

/** Runs the manual's commands that contain `method`, in the directory `cwd`. */
async function backUp(method: string, redis: RedisServer, cwd: string): Promise<void> {
  const env = { ...process.env, REDIS_ADMIN_URL: redis.url, REDIS_DIR: redis.folder };
  await promisify(execFile)("sh", ["-c", docsCodeBlock("backup.md", method)], { cwd, env });
}

async function logIn(sessions: SessionClient, loginMarker: string): Promise<string | undefined> {
  try {
    await sessions.create({ subject: "bob", loginMarker });
    return "accepted";
  } catch (error) {
    if (!(error instanceof SessionAuthorityError)) throw error;
    return error.metadata.get("login_marker");
  }
}

/** Returns the effect of `action` on a login in progress and on a watcher. */
async function effectOf(sessions: SessionClient, action: () => Promise<unknown>): Promise<object> {
  const loginMarker = await sessions.beginLogin();
  const gaps = new Set<string>();
  let marker: string | undefined;
  let revocations = 0;
  for await (const event of sessions.watch()) {
    if (marker === undefined) {
      await action();
      marker = await eventually(() => logIn(sessions, loginMarker));
      // This appends an event to every partition, which the watcher gets after any gap.
      await eventually(() => sessions.revokeTenant({ clientId: "kiosk" }));
    }
    if (event.kind === "gap") gaps.add(event.reason);
    if (event.kind === "revoked") revocations += 1;
    if (revocations === PARTITIONS) break;
  }
  return { marker, gaps: [...gaps] };
}

it("BGSAVE disturbs no login or watcher, and its file has the sessions", async () => {
  const [redis, folder] = [await deployment.startRedis(), deployment.folder()];
  const sessions = await connect(redis);
  const { token } = await sessions.create({ subject: "eve" });

  expect(await effectOf(sessions, () => backUp("BGSAVE", redis, folder))).toEqual(UNDISTURBED);

  expect(await redis.admin.info("replication")).toContain("repl_backlog_active:0");
  const restored = await deployment.startRedis();
  copyFileSync(join(folder, "backup.rdb"), join(restored.folder, "dump.rdb"));
  await restored.restart();
  expect(await (await connect(restored)).validate(token)).toMatchObject({ kind: "valid" });
});

it("the BGSAVE commands do not copy an older snapshot if the new one fails", async () => {
  const redis = await deployment.startRedis({ config: { dbfilename: "blocked" } });
  const folder = deployment.folder();
  writeFileSync(join(redis.folder, "dump.rdb"), "older");
  mkdirSync(join(redis.folder, "blocked/x"), { recursive: true });

  await expect(backUp("BGSAVE", redis, folder)).rejects.toMatchObject({ code: 1 });

  expect(existsSync(join(folder, "backup.rdb"))).toBe(false);
});

it("--rdb from a Redis replica disturbs no login or watcher", async () => {
  const primary = await deployment.startRedis();
  const replica = await deployment.startRedis({ replicaOf: primary });
  const sessions = await connect(primary);

  const effect = await effectOf(sessions, () => backUp("--rdb", replica, deployment.folder()));

  expect(effect).toEqual(UNDISTURBED);
});

it("--rdb from a single node disturbs both, and again when Redis frees the backlog", async () => {
  const redis = await deployment.startRedis();
  const sessions = await connect(redis);

  const atBackup = await effectOf(sessions, () => backUp("--rdb", redis, deployment.folder()));
  const later = await effectOf(sessions, async () => {
    await redis.admin.config("SET", "repl-backlog-ttl", "1");
    await eventually(async () => (await redis.admin.info()).includes("repl_backlog_active:0"));
  });

  expect([atBackup, later]).toEqual([DISTURBED, DISTURBED]);
});
