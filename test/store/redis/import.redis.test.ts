import { randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { type ForeignPage, ForeignRedis } from "#server/cli/import/foreign-redis.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { RotationTrigger } from "@coatcheck/proto";
import { Cluster } from "ioredis";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { exchange, importOne } from "../../kit/clients/migration.ts";
import {
  type ImportDeployment,
  killAndResume,
  startImportDeployment,
} from "../../kit/deployment/killed-import.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { dumpKeys } from "../../kit/redis/snapshots.ts";
import { SPRING_RECORDS } from "../../kit/spring/records.ts";

async function start(): Promise<ImportDeployment> {
  const world = await startImportDeployment();
  onTestFinished(() => world.close());
  return world;
}

async function run(world: ImportDeployment, ...args: string[]) {
  const child = world.start("acme", "--format", "hash", ...args);
  const { code } = await child.exited;
  return { code, report: JSON.parse(child.stdout) as unknown, output: child.stdout + child.stderr };
}

/**
 * Creates a Redis user that may run only these commands, and returns the importer's arguments for
 * connecting as that user.
 */
async function restrictTo(world: ImportDeployment, commands: string): Promise<string[]> {
  const rules = commands.split(" ").map((command) => `+${command}`);
  await world.target.acl("SETUSER", "reader", "on", ">secret", "~*", ...rules);
  const file = join(world.folder, "password");
  writeFileSync(file, "secret\n");
  return ["--from", world.from.replace("//", "//reader:@"), "--from-password-file", file];
}

async function seed(world: ImportDeployment, count: number, fields: object = {}): Promise<void> {
  const seeding = world.source.pipeline();
  for (let user = 0; user < count; user += 1) {
    seeding.hset(`session:${randomUUID()}`, { user_id: user, ...fields });
  }
  await seeding.exec();
}

async function readAll(url: string): Promise<ForeignPage[]> {
  const source = new ForeignRedis(parseRedisUrl(url), () => ({}));
  onTestFinished(() => {
    source.close();
  });
  await source.open();
  const pages: ForeignPage[] = [];
  for await (const page of source.scan({ prefix: "session:", type: "hash" }, {})) pages.push(page);
  return pages;
}

const LEAST_COMMANDS = "scan get hgetall pttl dbsize info";
const MEGABYTE = 1_048_576;

describe("coatcheck import of large values", () => {
  const huge = `{"user_id":1,"cart":[${"{},".repeat(10 * MEGABYTE)}{}]}`;
  const tooLarge = expect.stringMatching(/^2: the value has more than 4194304 bytes/) as string;

  it.each([
    ["json", "@read info"],
    ["hash", LEAST_COMMANDS],
  ])(
    "reports and skips oversized values in the %s format, as a Redis user limited to %s",
    async (format, commands) => {
      const world = await start();
      const login = await restrictTo(world, `${commands} select`);
      for (const cart of [huge, "x".repeat(4 * MEGABYTE), "x".repeat(3 * MEGABYTE), "", ""]) {
        const key = `session:${randomUUID()}`;
        if (format === "hash") await world.source.hset(key, { user_id: 1, cart });
        else
          await world.source.set(key, cart === huge ? huge : JSON.stringify({ user_id: 1, cart }));
      }
      await world.source.rpush("session:of-another-type", "x".repeat(9 * MEGABYTE));

      const { code, report } = await run(world, "--format", format, ...login);

      expect({ code, report }).toMatchObject({
        code: 1,
        report: { found: 5, imported: 3, refusals: [tooLarge] },
      });
    },
  );

  it("does not fetch a value that Redis reports as too large", async () => {
    const world = await start();
    await seed(world, 2, { cart: "x".repeat(9 * MEGABYTE) });

    const pages = await readAll(world.from);

    expect(pages.flatMap(({ refusals = [] }) => refusals)).toHaveLength(2);
    expect(await world.target.info("commandstats")).not.toContain("hgetall");
  });

  it("drops its connection at each oversized reply if the Redis user may not query value sizes", async () => {
    const world = await start();
    await seed(world, 2, { cart: "x".repeat(9 * MEGABYTE) });
    await restrictTo(world, `${LEAST_COMMANDS} select`);
    await world.target.config("RESETSTAT");

    const pages = await readAll(world.from.replace("//", "//reader:secret@"));

    expect(pages.flatMap(({ refusals = [] }) => refusals)).toHaveLength(2);
    // One connection scans, and one reads each value.
    expect(await world.target.info("commandstats")).toContain("cmdstat_select:calls=3,");
  });

  it("holds only a few of the values of one SCAN step at a time", async () => {
    const world = await start();
    await seed(world, 24, { cart: "x".repeat(MEGABYTE) });

    const sizes = (await readAll(world.from)).map(({ records }) => records.length);

    expect(sizes.reduce((sum, size) => sum + size)).toBe(24);
    expect(Math.max(...sizes)).toBeLessThan(8);
  });
});

describe("coatcheck import, before it changes anything", () => {
  it("refuses a mistyped marker, a checkpoint it cannot write and a denied SELECT", async () => {
    const world = await start();
    await seed(world, 3);
    await seed(world, 1, { moved: "true" });
    await world.target.hset(`session:${randomUUID()}`, { user_id: "of database 0" });
    const attempts: [string[], number, string][] = [
      [["--unless", "mvoed"], 2, "No session has the path mvoed"],
      [
        ["--checkpoint", join(world.folder, "none", "file")],
        2,
        `Cannot write the checkpoint file ${join(world.folder, "none", "file")} (ENOENT): no such file or directory`,
      ],
      [
        await restrictTo(world, LEAST_COMMANDS),
        3,
        "that the Redis user has the +select permission",
      ],
    ];

    const created = vi.fn(() => Promise.resolve());
    world.afterCreate = created;

    for (const [args, code, message] of attempts) {
      const child = world.start("acme", "--format", "hash", ...args);

      expect(await child.exited).toMatchObject({ code });
      expect(child.stderr).toContain(message);
      expect(created).not.toHaveBeenCalled();
    }
  });
});

describe("coatcheck import, interrupted", () => {
  it("reports exactly what it imported before a signal, and resumes", async () => {
    const world = await start();
    await seed(world, 300);
    const checkpoint = join(world.folder, "checkpoint.json");
    const child = world.start("acme", "--format", "hash", "--checkpoint", checkpoint);
    let created = 0;
    world.afterCreate = async () => {
      if ((created += 1) === 1) process.kill(child.pid, "SIGTERM");
      await Promise.resolve();
    };

    expect(await child.exited).toMatchObject({ code: 1 });
    expect(JSON.parse(child.stdout)).toMatchObject({ imported: created, incomplete: true });
    expect(child.stderr).toContain("Interrupted");
    // Add a byte-order mark and CRLF, as an editor on Windows would.
    writeFileSync(checkpoint, `\ufeff${readFileSync(checkpoint, "utf8")}\r\n`);
    expect(await run(world, "--checkpoint", checkpoint)).toMatchObject({
      code: 0,
      report: { found: 300 },
    });
    expect(created).toBe(300);
  });

  it("reports what it imported before it lost the connection to the source Redis", async () => {
    const world = await start();
    await seed(world, 300);
    const login = await restrictTo(world, "@read info select");
    let created = 0;
    world.afterCreate = async () => {
      // This also closes the user's connections.
      if ((created += 1) === 1) await world.target.acl("DELUSER", "reader");
    };

    const { code, report } = await run(world, ...login);

    expect({ code, report }).toMatchObject({
      code: 3,
      report: { imported: created, incomplete: true },
    });
  });
});

describe("coatcheck import", () => {
  it("imports Spring sessions with the same subject and actor that the Spring service gave them", async () => {
    const world = await start();
    const scenarios = /^(?:form login|oidc|oauth-login|switch user|expireNow|anonymous|logout)$/;
    const records = SPRING_RECORDS.filter(
      ({ scenario, setup }) => scenarios.test(scenario) && setup === "json indexed",
    ).map((record) => ({ ...record, foreignId: randomUUID() }));
    for (const { foreignId, value } of records) {
      const key = `spring:session:sessions:${foreignId}`;
      await world.source.hset(key, { ...value, lastAccessedTime: Date.now() });
    }

    expect(await run(world, "--format", "spring")).toMatchObject({
      code: 0,
      report: { imported: 4, expired: 2, anonymous: 1 },
    });
    for (const { foreignId, subject, actor } of records.filter((each) => each.subject !== "")) {
      const { token } = await exchange(world.api, { tenantId: "acme", foreignId });
      expect((await world.api.validate(token)).session).toMatchObject({ subject, actor });
    }
  });

  it("reports dates without a zone, an unused marker and a key that is not UTF-8", async () => {
    const world = await start();
    await seed(world, 1, { end: "2099-01-31 12:00" });
    await world.source.hset(Buffer.from(`session:${randomUUID()}\xff`, "latin1"), { user_id: 1 });

    const { report } = await run(world, "--map", "not_after=end", "--unless", "moved");

    expect(report).toMatchObject({
      imported: 1,
      dates_without_zone: ["end"],
      paths_in_no_session: ["moved"],
      refusals: ["1: the key is not valid UTF-8"],
    });
  });

  it("imports each session once if it is killed and resumed", async () => {
    const { atKill, records, report } = await killAndResume(await start(), 600);

    const { found, present } = JSON.parse(report) as Record<string, number>;
    expect(atKill).toBeLessThan(600);
    expect([records, found]).toEqual([600, 600]);
    // Only the page that was in progress when the importer was killed was sent twice.
    expect(present).toBeGreaterThan(0);
    expect(present).toBeLessThan(200);
  });

  it("compares both stores, and writes nothing during a comparison or a dry run", async () => {
    const world = await start();
    const [both, late, gone] = [randomUUID(), randomUUID(), randomUUID()];
    const item = { session: { subject: "alice", origin: "import" } };
    await importOne(world.api, { tenantId: "acme", foreignId: both }, item);
    const { sessionId } = await importOne(world.api, { tenantId: "acme", foreignId: gone }, item);
    for (const id of [both, late]) await world.source.hset(`session:${id}`, { user_id: "alice" });
    await world.source.set("session:of-another-type", "");
    // A login or a recovery keeps the origin "import", but creates a session id that has no import
    // mapping. The comparison must not list such a session under only_here.
    const guest = { tenantId: "acme", foreignId: randomUUID() };
    await importOne(world.api, guest, { session: { subject: "", origin: "import" } });
    const { token } = await exchange(world.api, guest);
    await world.api.rotate({ token, trigger: RotationTrigger.LOGIN, bindSubject: "bob" });

    const counts = { found: 2, present: 1, missing: 1 };
    expect(await run(world, "--dry-run")).toMatchObject({ code: 0, report: counts });
    expect(await run(world, "--compare")).toMatchObject({
      code: 1,
      report: { ...counts, live_here: 2, only_here: [sessionId] },
    });
    expect((await world.api.list()).sessions).toHaveLength(2);
  });

  it("reports in a dry run the sessions that the policy would shorten, and attributes that no session has", async () => {
    const world = await start();
    for (const seconds of [600, 86_400]) {
      const key = `session:${randomUUID()}`;
      await world.source
        .multi()
        .hset(key, { user_id: "alice", locale: "de" })
        .expire(key, seconds)
        .exec();
    }

    const { report } = await run(
      world,
      "--dry-run",
      "--attribute",
      "locale",
      "--attribute",
      "lcoale",
    );

    expect(report).toMatchObject({
      missing: 2,
      shortened: 1,
      attributes_in_no_session: ["lcoale"],
    });
  });

  it("never stores or prints a source session id, even for a refused session (S-57)", async () => {
    const world = await start();
    await world.target.config("SET", "rdbcompression", "no");
    const [good, bad] = [randomUUID(), randomUUID()];
    await world.source.hset(`session:${good}`, { user_id: "alice", note: "readable" });
    await world.source.hset(`session:${bad}`, { user_id: "alice", note: bad });

    const { output, ...ended } = await run(world, "--attribute", "note");
    const { token } = await exchange(world.api, { tenantId: "acme", foreignId: good });

    expect(ended).toMatchObject({ code: 1, report: { imported: 1, refused: 1 } });
    expect(output).toContain("100 %");
    const everything = output + [...(await dumpKeys(world.target, "cc:"))].flat().join();
    expect([good, bad, token, "readable"].filter((text) => everything.includes(text))).toEqual([
      "readable",
    ]);
  });

  it("reads every node of a cluster", async () => {
    const cluster = await deployment.startRedis({ topology: "cluster" });
    const target = parseRedisUrl(cluster.url);
    const writer = new Cluster([...target.hosts]);
    const source = new ForeignRedis(target, () => ({}));
    onTestFinished(() => {
      writer.disconnect();
      source.close();
    });
    const ids = Array.from({ length: 30 }, (_, index) => String(index));
    for (const id of ids) await writer.set(`sess:${id}`, "{}");

    expect(await source.open()).toBe(ids.length);
    const found: string[] = [];
    for await (const { records } of source.scan({ prefix: "sess:", type: "string" }, {})) {
      found.push(...records.map(({ id }) => id));
    }
    expect(found.sort()).toEqual(ids.sort());
  });
});

it("coatcheck import refuses a CA for a source without TLS", async () => {
  const world = await start();

  const child = world.start("acme", "--format", "hash", "--from-ca", join(world.folder, "ca.crt"));

  expect(await child.exited).toMatchObject({ code: 2 });
  expect(child.stderr).toContain("Cannot use --from-ca: it only applies to Redis over TLS");
});
