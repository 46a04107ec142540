// Redis only: the number of commands per script if a subject has very many sessions.

import { keyDigest, subjectPartition } from "#server/session/partition.ts";
import { DEFAULT_POLICY, LIMIT_ACTIONS } from "#server/session/policy.ts";
import { encodeCreate } from "#server/store/redis/create-session.ts";
import { loadScript } from "#server/store/redis/scripts/script-loader.ts";
import type { Redis } from "ioredis";
import { beforeEach, describe, expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { RedisHarness } from "../../kit/redis/harness.ts";
import type { RedisServer } from "../../kit/redis/start-redis.ts";
import { PARTITION, SUBJECT, TENANT, type World } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

const UNLIMITED = { maxSessionsPerSubject: 0 };
const LIMITED = { maxSessionsPerSubject: 3 };

let server: RedisServer;
let harness: RedisHarness;
let world: World;

beforeEach(async () => {
  // A private Redis, because the commands of other tests would be counted too.
  server = await deployment.startRedis();
  ({ harness, world } = await openWorld(server.url));
});

/** Returns a subject whose sessions are in the test partition. */
function subjectNumber(number: number): string {
  const names = Array.from({ length: 400 }, (_, index) => `subject-${index}`);
  const inPartition = names.filter((name) => subjectPartition(TENANT, name) === PARTITION);
  return inPartition[number] ?? expect.fail("no subject");
}

/**
 * Creates a hundred sessions per millisecond from `fromMs` on, which no earlier call may have
 * reached.
 */
async function createMany(subject: string, count: number, fromMs = 0): Promise<void> {
  for (let created = 0; created < count; created += 100) {
    await world.setTime(fromMs + created / 100);
    await Promise.all(
      Array.from({ length: 100 }, () => world.create({ subject, policy: UNLIMITED })),
    );
  }
  await world.setTime(fromMs + count);
}

/** Counts the commands of each script that runs while `work` does, and returns the most. */
async function mostCommands(work: () => Promise<unknown>): Promise<number> {
  const monitor: Redis = await harness.redis.monitor();
  const counts: number[] = [0];
  monitor.on("monitor", (_at: string, args: readonly string[], source: string) => {
    if (args[0] === "evalsha") counts.push(0);
    else if (source === "lua") counts.push((counts.pop() ?? 0) + 1);
  });
  await work();
  // MONITOR reports in order, so all earlier commands have arrived when this marker does.
  const mark = new Promise<void>((resolve) => {
    monitor.on("monitor", (_at: string, args: readonly string[]) => {
      if (args[0] === "echo") resolve();
    });
  });
  await harness.redis.echo("end");
  await mark;
  monitor.disconnect();
  return Math.max(...counts);
}

describe("the commands of one script", () => {
  it.each([
    ["creation", (subject: string) => world.create({ subject, policy: LIMITED })],
    [
      "page of a list",
      async (subject: string) => {
        const query = { tenantId: TENANT, subject, limit: 100 };
        const page = await world.store.sessions.list({ ...query, after: undefined });
        await world.store.sessions.list({ ...query, after: page.next });
      },
    ],
    ["revocation of a subject", (subject: string) => world.revokeSubject({ subject })],
    [
      "revocation of a device",
      (subject: string) => world.store.sessions.revokeDevice(world.deviceCommand({ subject })),
    ],
  ] as const)("of a %s are as many for 6,000 sessions as for 400", async (_name, work) => {
    const [few, many] = [subjectNumber(0), subjectNumber(1)];
    await createMany(few, 400);
    await createMany(many, 6_000, 1_000);

    const ofFew = await mostCommands(async () => await work(few));
    const ofMany = await mostCommands(async () => await work(many));

    expect(ofMany).toBe(ofFew);
    expect(ofFew).toBeGreaterThan(1);
  });
});

describe("a login", () => {
  it("takes no more commands under the default limit than under a limit of three", async () => {
    const [strict, roomy] = [subjectNumber(0), subjectNumber(1)];
    await world.create({ subject: subjectNumber(2) });

    for (let count = 0; count < 6; count += 1) {
      const ofStrict = await mostCommands(() => world.create({ subject: strict, policy: LIMITED }));
      const ofRoomy = await mostCommands(() =>
        world.create({ subject: roomy, policy: DEFAULT_POLICY, exemptPolicies: ["unlimited"] }),
      );

      expect(ofRoomy).toBeLessThanOrEqual(ofStrict);
    }
  });
});

describe("the revocation of a tenant", () => {
  it("is as many commands for 6,000 sessions as for 400", async () => {
    await createMany(SUBJECT, 400);
    const ofFew = await mostCommands(async () => await world.revokeTenant());
    await createMany(subjectNumber(1), 6_000, 1_000);
    const ofMany = await mostCommands(async () => await world.revokeTenant());

    expect(ofMany).toBe(ofFew);
    expect(ofFew).toBeGreaterThan(1);
  });
});

/** The commands of a script that reads sixty sessions, revokes or deletes ten, and creates one. */
const COMMANDS_MAX = 60 * 2 + 10 * 20 + 50;

describe("at the largest limit", () => {
  it.each(LIMIT_ACTIONS)("every script of a creation is short under %s", async (limitAction) => {
    await createMany(SUBJECT, 500);
    const policy = { maxSessionsPerSubject: 500, limitAction };

    const most = await mostCommands(async () => await world.tryCreate({ policy }));

    expect(most).toBeLessThan(COMMANDS_MAX);
  });

  it("every script of a creation is short with a limit per device", async () => {
    await createMany(SUBJECT, 500);
    const policy = { maxSessionsPerSubject: 500, maxSessionsPerDevice: 1 };

    const most = await mostCommands(async () => await world.create({ policy }));

    expect(most).toBeLessThan(COMMANDS_MAX);
  });

  it("every script of a creation is short if it deletes revoked sessions", async () => {
    await createMany(SUBJECT, 600);
    await world.revokeSubject();
    const policy = { maxSessionsPerSubject: 500 };

    const most = await mostCommands(async () => await world.create({ policy }));

    expect(most).toBeLessThan(COMMANDS_MAX);
  });

  it("every script is short in a revocation by device or by subject", async () => {
    await createMany(SUBJECT, 500);

    const ofDevice = await mostCommands(
      async () => await world.store.sessions.revokeDevice(world.deviceCommand()),
    );
    const atOnce = await mostCommands(async () => await world.revokeSubject());

    expect(Math.max(ofDevice, atOnce)).toBeLessThan(COMMANDS_MAX);
  });
});

describe("a creation whose process dies between its steps", () => {
  it("has evicted only the oldest sessions, and the next creation evicts the rest", async () => {
    await createMany(SUBJECT, 400);
    const before = await idsOfIndex();

    let progress: unknown;
    for (let step = 0; step < 3; step += 1) {
      const [status, evicted, reached] = await takeStep(progress);
      expect([status, evicted]).toEqual(["MORE", "10"]);
      progress = JSON.parse(reached ?? "");
    }

    expect(await idsOfIndex()).toEqual(before.slice(30));
    const created = await world.create({ policy: LIMITED });
    expect(await idsOfIndex()).toEqual([...before.slice(-2), created.sessionId]);
    expect(created.surplus + created.evicted.length).toBe(368);
    const eventIds = (await world.events()).map(({ eventId }) => eventId);
    expect(new Set(eventIds).size).toBe(398);
  });

  async function idsOfIndex(): Promise<readonly string[]> {
    const index = harness.keys.index(PARTITION, keyDigest(TENANT, SUBJECT));
    return await harness.redis.zrange(index, "0", "-1");
  }

  /** Runs one step of a creation that is then abandoned. */
  async function takeStep(progress: unknown): Promise<readonly string[]> {
    const command = world.createCommand({ policy: { maxSessionsPerSubject: 3 } });
    const { sessionId } = command;
    const { keys } = harness;
    // The session data is the fourth argument.
    const item = encodeCreate(
      { ...command, progress },
      { auditLength: 0, auditRetentionMs: 0 },
      (value) => value && 4,
    );
    const args = ["10000", "", JSON.stringify(item), "facts"];
    const { generation, sequence } = await world.head();
    // The last three arguments are the instance's last seen state. The reply follows three such
    // values.
    const envelope = await harness.redis.eval(
      loadScript("create_session"),
      2,
      keys.head(PARTITION),
      keys.session(PARTITION, sessionId),
      ...args,
      ...["0", String(generation), String(sequence)],
    );
    return (envelope as [unknown, unknown, unknown, [readonly string[]]])[3][0];
  }
});
