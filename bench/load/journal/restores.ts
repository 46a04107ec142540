import assert from "node:assert/strict";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient, Token } from "@coatcheck/client";

import { validationOutcome } from "../../../test/kit/clients/sdk.ts";
import { Deployment } from "../../../test/kit/deployment/deployment.ts";
import { SEED } from "../../../test/kit/random/seed.ts";
import { seededRandom } from "../../../test/kit/random/seeded-random.ts";
import { backUp } from "../../../test/kit/redis/snapshots.ts";
import type { RedisServer } from "../../../test/kit/redis/start-redis.ts";
import { eventually } from "../../../test/kit/time/eventually.ts";
import { runConcurrently } from "../../runner/concurrency.ts";
import type { Bench, Findings } from "../../runner/scenario.ts";
import { count } from "../../runner/statistics.ts";

const CONCURRENCY = 20;
/** The number of sessions in each round that must stay valid. */
const UNTOUCHED = 50;

const random = seededRandom(SEED);

interface Session {
  readonly subject: string;
  readonly token: Token;
}

interface Instance {
  readonly client: SessionClient;
  /** Kills the process with SIGKILL. */
  readonly kill: () => Promise<void>;
}

/** Checks that revocations survive restores. The rounds share one Redis and two journals. */
export async function checkRestores(bench: Bench): Promise<Findings> {
  await using deployment = new Deployment();
  const redis = await deployment.startRedis();
  const restores = bench.quick ? 2 : 20;
  const journals = [join(bench.folder, "a"), join(bench.folder, "b")];
  const endedTokens: Token[] = [];
  let [wronglyValid, wronglyRevoked] = [0, 0];
  for (let round = 1; round <= restores; round += 1) {
    bench.progress(`restore ${round} of ${restores}`);
    let instances = await startInstances(deployment, redis, journals);
    const sessions = await createSessions(instances, round, bench.quick ? 100 : 600);
    const untouchedTokens = sessions.splice(0, UNTOUCHED).map(({ token }) => token);
    const restore = await backUp(redis);
    endedTokens.push(...(await endUntilKilled(instances, sessions)));
    await restore();
    const usesCli = round % 2 === 0;
    if (usesCli) {
      const env = { COATCHECK_REDIS_URL: redis.url };
      const cli = deployment.startCli(["restore", "--journal", ...journals], env);
      if ((await cli.exited).code !== 0) throw new Error(cli.stderr);
    }
    instances = await startInstances(deployment, redis, usesCli ? [] : journals);
    wronglyValid += await countValid(instances, endedTokens);
    wronglyRevoked += UNTOUCHED - (await countValid(instances, untouchedTokens));
    for (const { kill } of instances) await kill();
  }
  return {
    figures: [
      count("ended tokens: checked", endedTokens.length, "higher"),
      count("ended tokens: wrong", wronglyValid),
      count("other sessions: checked", restores * UNTOUCHED, "higher"),
      count("other sessions: wrong", wronglyRevoked),
    ],
    violations: [
      ...(wronglyValid > 0 ? ["An ended token was valid after a restore"] : []),
      ...(wronglyRevoked > 0 ? ["A restore revoked an untouched session"] : []),
    ],
    notes: [
      `In each of ${restores} restores, the benchmark takes a backup, ends sessions through two instances, kills both in mid-load and restores the backup. The restarted instances and \`coatcheck restore\` take turns at applying both journals. The benchmark fails if an ended token is then valid, or another session is revoked.`,
    ],
  };
}

/** Starts one instance per journal, or one without a journal, and waits for their replay. */
async function startInstances(
  deployment: Deployment,
  { url: redisUrl }: RedisServer,
  journals: readonly string[],
): Promise<readonly Instance[]> {
  const envs =
    journals.length === 0 ? [{}] : journals.map((path) => ({ COATCHECK_JOURNAL_DIR: path }));
  return await Promise.all(
    envs.map(async (env) => {
      const instance = await deployment.startAuthorityProcess({ redisUrl, namespace: "cc:", env });
      const client = deployment.sdk(instance, { deadlineMs: 5_000 });
      // This call succeeds only once every partition is open.
      await eventually(() => client.revokeTenant({ clientId: "none" }));
      async function kill(): Promise<void> {
        await instance.child.kill("SIGKILL");
        await client.close();
      }
      return { client, kill };
    }),
  );
}

function randomClient(instances: readonly Instance[]): SessionClient {
  const instance = instances[Math.floor(random() * instances.length)];
  if (instance === undefined) throw new Error("No instance is running");
  return instance.client;
}

async function createSessions(
  instances: readonly Instance[],
  round: number,
  total: number,
): Promise<Session[]> {
  const sessions: Session[] = [];
  await runConcurrently({ count: total, width: CONCURRENCY }, async (index) => {
    const subject = `user-${round}-${index}`;
    sessions.push({ subject, token: (await randomClient(instances).create({ subject })).token });
  });
  return sessions;
}

/** Returns the tokens whose end was acknowledged before the instances were killed. */
async function endUntilKilled(
  instances: readonly Instance[],
  sessions: readonly Session[],
): Promise<readonly Token[]> {
  const endedTokens: Token[] = [];
  const load = runConcurrently({ count: sessions.length, width: CONCURRENCY }, async (index) => {
    const session = sessions[index] ?? assert.fail();
    const hasEnded = await endToken(randomClient(instances), session).catch(() => false);
    if (hasEnded) endedTokens.push(session.token);
  });
  const killAfter = (0.2 + 0.6 * random()) * sessions.length;
  await eventually(() => endedTokens.length >= killAfter, { intervalMs: 1 });
  await sleep(5 * random());
  await Promise.all([load, ...instances.map(({ kill }) => kill())]);
  return endedTokens;
}

async function endToken(client: SessionClient, { subject, token }: Session): Promise<boolean> {
  const chance = random();
  if (chance < 0.25) return (await client.rotate(token, { trigger: "login" })).kind === "rotated";
  await (chance < 0.5 ? client.revokeSubject(subject) : client.revoke({ token }));
  return true;
}

async function countValid(
  instances: readonly Instance[],
  tokens: readonly Token[],
): Promise<number> {
  let valid = 0;
  await runConcurrently({ count: tokens.length, width: CONCURRENCY }, async (index) => {
    const token = tokens[index] ?? assert.fail();
    const outcome = await validationOutcome(randomClient(instances), token.reveal());
    if (outcome === "unavailable") throw new Error("A validation failed");
    if (outcome === "valid") valid += 1;
  });
  return valid;
}
