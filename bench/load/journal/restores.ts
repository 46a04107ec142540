import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient, Token } from "@coatcheck/client";

import { createTestClient, validationOutcome } from "../../../test/kit/clients/sdk.js";
import { startAuthorityProcess } from "../../../test/kit/deployment/authority-process.js";
import { startChild } from "../../../test/kit/process/child.js";
import { SEED } from "../../../test/kit/random/seed.js";
import { seededRandom } from "../../../test/kit/random/seeded-random.js";
import { backUp } from "../../../test/kit/redis/snapshots.js";
import type { RedisServer } from "../../../test/kit/redis/start-redis.js";
import { eventually } from "../../../test/kit/time/eventually.js";
import { forEach, withSite } from "./site.js";

const RESTORES = 20;
const SESSIONS = 600;
/** The sessions of each round that nothing ends. */
const UNTOUCHED = 50;

const random = seededRandom(SEED);

interface Session {
  readonly subject: string;
  readonly token: Token;
}

interface Instance {
  readonly service: SessionClient;
  /** Kills the process with SIGKILL. */
  readonly kill: () => Promise<void>;
}

/**
 * Takes a backup, ends sessions through two instances, kills both in mid-load and restores the
 * backup. Every other round then runs `coatcheck restore`, and the rest rely on the instances' own
 * replay. The rounds share one Redis and two journals.
 */
export async function applyRestores(): Promise<void> {
  await withSite(async (redis, folder) => {
    const journals = [join(folder, "a"), join(folder, "b")];
    const ended: Token[] = [];
    let [valid, loggedOut] = [0, 0];
    let instances = await startInstances(redis, journals);
    for (let round = 1; round <= RESTORES; round += 1) {
      const sessions = await createSessions(instances, round);
      const untouched = sessions.splice(0, UNTOUCHED).map(({ token }) => token);
      const restore = await backUp(redis);
      ended.push(...(await endUntilKilled(instances, sessions)));
      await restore();
      if (round % 2 === 0) await applyJournals(redis, journals);
      instances = await startInstances(redis, round % 2 === 0 ? [] : journals);
      valid += await countValid(instances, ended);
      loggedOut += UNTOUCHED - (await countValid(instances, untouched));
      for (const { kill } of instances) await kill();
      if (round < RESTORES) instances = await startInstances(redis, journals);
    }
    console.log(
      `${RESTORES} restores: ${valid} of ${ended.length} ended tokens were valid again, and ` +
        `${loggedOut} of ${RESTORES * UNTOUCHED} other sessions were revoked`,
    );
    if (valid + loggedOut > 0) process.exitCode = 1;
  });
}

/** Starts one instance per journal, or one without a journal, and waits for their replay. */
async function startInstances(
  { url: redisUrl }: RedisServer,
  journals: readonly string[],
): Promise<readonly Instance[]> {
  const envs =
    journals.length === 0 ? [{}] : journals.map((path) => ({ COATCHECK_JOURNAL_DIR: path }));
  return await Promise.all(
    envs.map(async (env) => {
      const { child, address } = await startAuthorityProcess({ redisUrl, namespace: "cc:", env });
      const service = createTestClient(address, { deadlineMs: 5_000 });
      // This call succeeds only once every partition is open.
      await eventually(() => service.revokeTenant({ clientId: "none" }));
      async function kill(): Promise<void> {
        await child.kill("SIGKILL");
        await service.close();
      }
      return { service, kill };
    }),
  );
}

function anyOf(instances: readonly Instance[]): SessionClient {
  const instance = instances[Math.floor(random() * instances.length)];
  if (instance === undefined) throw new Error("No instance is running");
  return instance.service;
}

async function createSessions(instances: readonly Instance[], round: number): Promise<Session[]> {
  const sessions: Session[] = [];
  const subjects = Array.from({ length: SESSIONS }, (_, index) => `user-${round}-${index}`);
  await forEach(subjects, 20, async (subject) => {
    sessions.push({ subject, token: (await anyOf(instances).create({ subject })).token });
  });
  return sessions;
}

/** Returns the tokens whose end was acknowledged before the instances were killed. */
async function endUntilKilled(
  instances: readonly Instance[],
  sessions: readonly Session[],
): Promise<readonly Token[]> {
  const ended: Token[] = [];
  const load = forEach(sessions, 20, async (session) => {
    const hasEnded = await end(anyOf(instances), session).catch(() => false);
    if (hasEnded) ended.push(session.token);
  });
  const enough = (0.2 + 0.6 * random()) * sessions.length;
  await eventually(() => ended.length >= enough, { intervalMs: 1 });
  await sleep(5 * random());
  await Promise.all([load, ...instances.map(({ kill }) => kill())]);
  return ended;
}

async function end(service: SessionClient, { subject, token }: Session): Promise<boolean> {
  const chance = random();
  if (chance < 0.25) return (await service.rotate(token, { trigger: "login" })).kind === "rotated";
  await (chance < 0.5 ? service.revokeSubject(subject) : service.revoke({ token }));
  return true;
}

async function applyJournals({ url }: RedisServer, journals: readonly string[]): Promise<void> {
  const child = startChild("server/src/cli/coatcheck.ts", {
    args: ["restore", "--journal", ...journals],
    env: { COATCHECK_REDIS_URL: url },
  });
  if ((await child.exited).code !== 0) throw new Error(child.stderr);
}

async function countValid(
  instances: readonly Instance[],
  tokens: readonly Token[],
): Promise<number> {
  let valid = 0;
  await forEach(tokens, 20, async (token) => {
    const outcome = await validationOutcome(anyOf(instances), token.reveal());
    if (outcome === "unavailable") throw new Error("A validation failed");
    if (outcome === "valid") valid += 1;
  });
  return valid;
}
