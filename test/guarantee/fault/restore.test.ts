// Follows docs/operations/backup.md, by running its commands on real processes.

import { execFileSync } from "node:child_process";
import {
  copyFileSync,
  cpSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";

import type { SessionClient } from "@coatcheck/client";
import { afterEach, beforeAll, describe, expect, it } from "vitest";

import { validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { eventually } from "../../kit/time/eventually.ts";

const GUIDE = readFileSync(join(ROOT, "docs/operations/backup.md"), "utf8");

const suite = suiteDeployment(PRODUCTION_TIMING);
const redis = await suite.startRedis({ config: { appendonly: "yes" } });
const folder = suite.folder();
/** The running instances and their clients. */
const running = suiteDeployment(PRODUCTION_TIMING);
let liveToken: string;
const ended: string[] = [];

/** Returns the shell block of the guide that contains `text`. */
function block(text: string): string {
  const found = [...GUIDE.matchAll(/```sh\n(.*?)```/gs)].find(([, code = ""]) =>
    code.includes(text),
  );
  if (found?.[1] === undefined) throw new Error(`The guide has no commands with ${text}`);
  return found[1];
}

function shell(text: string, cwd: string): void {
  const env = { ...process.env, REDIS_ADMIN_URL: redis.url, BACKUP: join(folder, "backup.rdb") };
  execFileSync("bash", ["-ec", block(text)], { cwd, env, stdio: "pipe" });
}

async function startAuthority(env: Record<string, string> = {}) {
  const instance = await running.startAuthorityProcess({
    redisUrl: redis.url,
    namespace: "cc:",
    env,
  });
  const service = running.sdk(instance, { deadlineMs: 30_000 });
  await eventually(() => service.create({ subject: "probe" }));
  return { ...instance, service };
}

async function restoreBackup(): Promise<void> {
  await redis.kill();
  shell("appendonly.aof.manifest", redis.folder);
  await redis.start();
}

async function restore(...args: string[]) {
  return await runCli(["--json", "restore", ...args], { COATCHECK_REDIS_URL: redis.url });
}

async function outcomes(service: SessionClient, tokens: readonly string[]) {
  return [...new Set(await Promise.all(tokens.map((token) => validationOutcome(service, token))))];
}

/** Copies a journal, so that a test can change it. */
function copyOf(name: string): string {
  const copy = mkdtempSync(join(folder, "copy-"));
  cpSync(join(folder, name), copy, { recursive: true });
  return copy;
}

// Two instances end five tokens each. They never run together, and Redis loses the first
// instance's events before the second starts, so neither journal has the other's events.
beforeAll(async () => {
  const a = await startAuthority({ COATCHECK_JOURNAL_DIR: join(folder, "journal-a") });
  const sessions = await Promise.all(
    Array.from({ length: 11 }, (_, index) => a.service.create({ subject: `user-${index}` })),
  );
  liveToken = sessions.pop()?.token.reveal() ?? "";
  ended.push(...sessions.map(({ token }) => token.reveal()));
  shell("--rdb", folder);
  for (const token of ended.slice(0, 4)) await a.service.revoke({ token });
  await a.service.rotate(ended[4] ?? "", { trigger: "login" });
  await running.stop();
  await restoreBackup();
  const b = await startAuthority({ COATCHECK_JOURNAL_DIR: join(folder, "journal-b") });
  for (let index = 5; index < 10; index += 1) await b.service.revokeSubject(`user-${index}`);
  await running.stop();
});

afterEach(() => running.stop());

describe("after a restore", () => {
  it("without a journal, the authority warns, raises the alert and revokes nothing", async () => {
    await restoreBackup();
    const port = await freePort();

    const { child, service } = await startAuthority({ COATCHECK_METRICS_LISTEN: String(port) });

    expect(await outcomes(service, ended)).toEqual(["valid"]);
    await eventually(() => child.stderr.includes('"history":"restarted"'));
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    expect(metrics).toMatch(/^coatcheck_store_went_back\{history="restarted"\} 1$/m);
  });

  it("the command applies all journals, and can be repeated", async () => {
    await restoreBackup();
    const [, ...args] = block("--journal").trim().split(" ").slice(1);
    const paths = args.map((word) => (word.startsWith("--") ? word : join(folder, word)));

    const runs = [await restore(...paths), await restore(...paths)];

    expect(runs.map(({ stdout }): unknown => JSON.parse(stdout))).toMatchObject([
      { revocations_applied: 10 },
      { revocations_applied: 0 },
    ]);
    const { service } = await startAuthority();
    expect(await outcomes(service, ended)).toEqual(["revoked"]);
    expect(await validationOutcome(service, liveToken)).toBe("valid");
  });

  it("a cache drops a subject's session when another instance replays its journal", async () => {
    await restoreBackup();
    const { service } = await startAuthority();
    const token = ended[9] ?? "";
    await warmCache(service, token);

    await startAuthority({ COATCHECK_JOURNAL_DIR: copyOf("journal-b") });

    await eventually(() => service.peek(token)?.kind !== "valid");
    expect([
      await validationOutcome(service, token),
      await validationOutcome(service, liveToken),
    ]).toEqual(["revoked", "valid"]);
  });

  it("an incomplete journal makes the command ask to revoke everything, which it then does", async () => {
    await restoreBackup();
    const incomplete = copyOf("journal-a");
    writeFileSync(join(incomplete, "cc.overflow.incomplete"), "");

    const refused = await restore("--journal", incomplete, "--journal", join(folder, "journal-b"));

    expect(refused).toMatchObject({ code: 1, stdout: "" });
    expect(refused.stderr).toContain("cc.overflow.incomplete");
    expect(refused.stderr).toContain(block("--revoke-all").trim());
    expect(await restore("--revoke-all")).toMatchObject({ code: 2 });
    expect(await restore("--revoke-all", "--confirm", "revoke all sessions")).toMatchObject({
      code: 0,
    });
    const { service } = await startAuthority();
    expect(await outcomes(service, [...ended, liveToken])).toEqual(["revoked"]);
  });

  it("the command ignores a loss from before the backup", async () => {
    await restoreBackup();
    const marker = join(copyOf("journal-a"), "cc.overflow.incomplete");
    writeFileSync(marker, "");
    utimesSync(marker, new Date(), new Date(Date.now() - 3_600_000));

    const run = await restore("--journal", dirname(marker), join(folder, "journal-b"));

    expect(run).toMatchObject({ code: 0, stderr: "" });
    expect(JSON.parse(run.stdout)).toMatchObject({ revocations_applied: 10 });
  });

  it("a dump.rdb under appendonly yes gives an empty Redis, which the command reports", async () => {
    await redis.kill();
    rmSync(join(redis.folder, "appendonlydir"), { recursive: true });
    copyFileSync(join(folder, "backup.rdb"), join(redis.folder, "dump.rdb"));
    await redis.start();

    const { code, stderr } = await restore("--journal", join(folder, "journal-a"));

    expect(code).toBe(1);
    expect(stderr).toMatch(/no Coatcheck data.*ignores dump\.rdb/);
  });
});
