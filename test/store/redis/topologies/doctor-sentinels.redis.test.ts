// The doctor's opinion of real Sentinels that run from the sample files.

import { beforeEach, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { runDoctor } from "../../../kit/redis/clients.ts";
import { passwordOf, type SampleNode, SampleRedis } from "../../../kit/redis/samples.ts";

let redis: SampleRedis;

beforeEach(() => {
  redis = deployment.use(new SampleRedis());
});

async function start(count: number, ...changes: readonly string[]) {
  const primary = await redis.startNode();
  const replica = await redis.startReplica(primary);
  const lines = ["sentinel down-after-milliseconds main 2000", ...changes];
  const sentinels: SampleNode[] = [];
  while (sentinels.length < count) sentinels.push(await redis.startSentinel(primary, { lines }));
  async function onAll(command: string, ...words: readonly string[]): Promise<void> {
    for (const { admin } of sentinels) await admin.call(command, ...words);
  }
  await onAll("SENTINEL", "DEBUG", "info-period", "300", "tilt-trigger", "60000");
  const hosts = sentinels.map(({ port }) => `127.0.0.1:${port}`).join(",");
  const url = `redis+sentinel://coatcheck:${passwordOf("coatcheck")}@${hosts}/main`;
  async function read(): Promise<readonly string[]> {
    return (await runDoctor({ url }))
      .filter(({ check }) => check === "sentinels" || check === "single-loss")
      .map(({ level, isAdvice, detail }) => `${isAdvice === true ? "advice" : level}: ${detail}`);
  }
  /** Waits for both findings, because Sentinels learn of a change by polling. */
  async function until(...patterns: readonly RegExp[]): Promise<void> {
    const expected = patterns.map((pattern): unknown => expect.stringMatching(pattern));
    await expect.poll(read, { timeout: 20_000, interval: 300 }).toEqual(expected);
  }
  return { primary, replica, sentinels, onAll, until };
}

const HEALTHY = [/^ok: the Sentinels can promote/, /^ok: the service survives/];
const FATAL = /^advice: the service stops if it loses the primary/;

it("follows the Redis replica's priority, login and health", async () => {
  const { replica, until } = await start(3);
  await until(...HEALTHY);

  await replica.admin.config("SET", "replica-priority", "0");
  await until(/^advice: the Sentinels cannot .*replica-priority 0/, FATAL);
  await replica.admin.config("SET", "replica-priority", "100");
  await until(...HEALTHY);

  await replica.admin.call("ACL", "SETUSER", "sentinel", "resetpass", ">other");
  await replica.admin.call("CLIENT", "KILL", "USER", "sentinel");
  await until(/^advice: the Sentinels cannot .*no healthy Redis replica.*auth-pass/, FATAL);
});

it("counts the Sentinels against both the quorum and the majority", async () => {
  const { sentinels, onAll, until } = await start(3);
  await until(...HEALTHY);

  await onAll("SENTINEL", "SET", "main", "quorum", "4");
  await until(/^advice: the Sentinels cannot .*needs 4 Sentinels.* 3/, FATAL);
  await onAll("SENTINEL", "SET", "main", "quorum", "1");
  await sentinels[0]?.server.close();
  await until(
    /^advice: the Sentinels can promote.*NO_SENTINEL/,
    /^advice: .*primary and a Sentinel/,
  );
  await sentinels[1]?.server.close();
  await until(/^advice: the Sentinels cannot .*needs 2 Sentinels.* 1/, FATAL);
});

it("names a wrong password for the Redis nodes", async () => {
  const { until } = await start(3, "sentinel auth-pass main wrong");

  await until(/^advice: the Sentinels cannot .*(127\S+ ){3}cannot monitor.*auth-pass/, FATAL);
});

it("names a wrong password for the other Sentinels", async () => {
  const { onAll, until } = await start(3);
  await until(...HEALTHY);

  await onAll("ACL", "SETUSER", "sentinel", "resetpass", ">other");
  await onAll("CLIENT", "KILL", "USER", "sentinel");

  await until(/^advice: the Sentinels cannot .*sentinel-pass/, FATAL);
});

it("cannot tell what the ACL or an unannounced Redis replica hides", async () => {
  const { replica, onAll, until } = await start(3);
  await until(...HEALTHY);

  for (const name of ["replicas", "sentinels", "master"]) {
    await onAll("ACL", "SETUSER", "coatcheck", `-sentinel|${name}`);
    await until(new RegExp(`^advice: cannot tell.*\\+sentinel\\|${name}`), /^advice: cannot tell/);
    await onAll("ACL", "SETUSER", "coatcheck", `+sentinel|${name}`);
  }
  await replica.admin.config("SET", "replica-announced", "no");
  await until(/^advice: cannot tell.*replica-announced/, /^advice: cannot tell/);
});

it("finds too few Sentinels with the permissions of earlier releases", async () => {
  const { onAll, until } = await start(1);
  await onAll("ACL", "SETUSER", "coatcheck", "-sentinel|replicas");

  await until(/^advice: the Sentinels cannot .*needs 2 Sentinels/, FATAL);
});
