// Which votes `vote_primary.lua` counts, and how long a prober trusts them (P-131, P-134).

import { mkdirSync } from "node:fs";
import { join } from "node:path";

import { systemClock } from "#server/base/clock.ts";
import { silentLog } from "#server/base/log.ts";
import { connectOnce } from "#server/store/redis/connection/connect-once.ts";
import { createScriptClient } from "#server/store/redis/connection/create-client.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { TrustMode } from "#server/store/redis/connection/trust-mode.ts";
import {
  sendVote,
  VOTE_WINDOW_MS,
  voteProofs,
  type VoteRunner,
} from "#server/store/redis/connection/vote-proofs.ts";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { Reply } from "#server/store/redis/scripts/reply.ts";
import { callScript } from "#server/store/redis/scripts/script-loader.ts";
import { overrideElections } from "#server/store/redis/votes/elections.ts";
import { Voter } from "#server/store/redis/votes/voter.ts";
import { expect, inject, it, onTestFinished, vi } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { eventually } from "../../../kit/time/eventually.ts";

/** Opens a generation in partition 0. */
async function open(url = inject("redisUrl"), generation = 10) {
  const keys = createKeySpace(deployment.namespace);
  const client = createScriptClient(parseRedisUrl(url), { name: "test", commandTimeoutMs: 30_000 });
  deployment.defer(() => {
    client.disconnect();
  });
  await connectOnce(client);
  const runner: VoteRunner = {
    keys,
    send: async (name, call) => {
      const reply = await callScript(client, name, { ...call, args: [...call.args, 0, 0, 0] });
      return (reply as readonly Reply[])[3] ?? null;
    },
  };
  async function begin(gen: number): Promise<void> {
    const rid = /master_replid:(\w+)/.exec(await client.info("replication"))?.[1];
    await client.hset(keys.head(0), { gen, seq: 0, rid });
  }
  async function vote(voter: number, answer: number, overrides = {}) {
    const holder = {
      journal: `j${voter}`,
      started: 1,
      claim: undefined,
      since: 0,
      loss: 0,
      consents: false,
    };
    const ballot = { voter, answer, generation: 10, elected: 10, ...holder, ...overrides };
    return await sendVote(runner, 0, ballot);
  }
  await begin(generation);
  return { client, head: keys.head(0), runner, begin, vote, probe: () => sendVote(runner, 0) };
}

function voterWith(directory: JournalDirectory): Voter {
  const repair = { directory, coverage: () => ({ sinceMs: 0, lossUntilMs: 0 }) };
  return new Voter({
    voter: 0,
    repair,
    log: silentLog,
    readEpoch: () => Promise.resolve(undefined),
  });
}

const LATER = Date.now() + 3_600_000;

it.each([
  ["all consent", {}, {}, ""],
  ["one voter missed the failover", {}, { elected: 10 }, ""],
  ["one journal is new", {}, { journal: "new", since: LATER }, ""],
  ["one voter does not consent", { consents: false }, {}, "CONSENT"],
  ["one vote is from another generation", { generation: 10 }, {}, "VOTERS"],
  ["one journal has lost later events", { loss: LATER }, {}, "JOURNALS"],
  ["two journals began after the data", { since: LATER }, { since: LATER }, "JOURNALS"],
  ["two journals never voted here", { journal: "x" }, { journal: "y" }, "JOURNALS"],
])("decides on a failback if %s (P-145)", async (...[, second, third, failback]) => {
  const { begin, vote } = await open();
  for (const voter of [0, 1, 2]) await vote(voter, 0);
  await begin(30);
  const consent = { generation: 30, elected: 20, consents: true };
  await vote(0, 0, consent);
  await vote(1, 0, { ...consent, ...second });

  const tally = await vote(2, 0, { ...consent, ...third });

  expect(tally).toMatchObject({ failback, elected: failback === "" ? 30 : 10 });
});

it("counts a probe once two voters have read it, however late a vote arrives", async () => {
  const { vote, probe } = await open();
  const { probe: first } = await probe();
  await vote(0, first);
  expect((await probe()).answered).toBe(0);

  await vote(1, first);

  expect((await probe()).answered).toBe(first);
});

it("counts no vote from another generation", async () => {
  const { begin, vote, probe } = await open();
  const { probe: number } = await probe();
  await vote(0, number);
  await vote(1, number);

  await begin(11);

  expect(await vote(2, number, { generation: 11 })).toMatchObject({ answered: 0 });
  expect(await vote(1, number)).toMatchObject({ status: "OUTDATED", answered: 0 });
});

it("counts an answer only once its voter knows of the election", async () => {
  const { vote, probe } = await open();
  const { probe: number } = await probe();
  await vote(0, number, { elected: 0 });

  expect(await vote(1, number, { elected: 0 })).toMatchObject({ elected: 10, answered: 0 });
  expect(await vote(0, number)).toMatchObject({ answered: 0 });
  expect(await vote(1, number)).toMatchObject({ answered: number });
});

it("keeps an election through later generations, and refuses a voter with a later one", async () => {
  const { begin, vote } = await open();
  await vote(0, 0);
  await vote(1, 0);
  await begin(30);
  await vote(0, 0, { generation: 30 });

  expect(await vote(1, 0, { generation: 30 })).toMatchObject({ status: "VOTED", elected: 10 });
  expect(await vote(2, 0, { generation: 30, elected: 20 })).toMatchObject({ status: "SUPERSEDED" });
});

it("lets an empty Redis supersede no other", async () => {
  const { vote } = await open();
  await vote(0, 0, { elected: 7 });

  expect(await vote(1, 0, { elected: 5 })).toMatchObject({ elected: 7 });
});

it("elects a promoted replica that lacks the latest election, but not a restarted primary", async () => {
  const primary = await deployment.startRedis();
  const replica = await deployment.startRedis({ replicaOf: primary });
  const before = await open(primary.url);
  await before.vote(0, 0);
  await before.vote(1, 0);
  await before.client.wait(1, 0);
  // SAVE fails until Redis has reaped the process that synchronized the replica.
  await eventually(async () => (await primary.admin.info()).includes("rdb_bgsave_in_progress:0"));
  await before.client.save();
  await replica.admin.replicaof("NO", "ONE");
  await primary.restart();
  await eventually(() => primary.admin.dbsize());
  const later = { generation: 30, elected: 20 };

  const [promoted, restarted] = [await open(replica.url, 30), await open(primary.url, 30)];

  await promoted.vote(0, 0, later);
  expect(await promoted.vote(1, 0, later)).toMatchObject({ elected: 30 });
  expect(await primary.admin.info("replication")).toMatch(/master_replid2:0*[^0\s]/);
  expect(await restarted.vote(0, 0, later)).toMatchObject({ status: "SUPERSEDED" });
});

it("serves no probe under another replication id", async () => {
  const { client, head, probe } = await open();

  await client.hset(head, "rid", "0f");

  await expect(probe()).rejects.toThrow(/^CLOSED/);
});

it("lets a restore elect a full Redis, and free the names", async () => {
  const redis = await deployment.startRedis();
  const { client, runner, begin, vote } = await open(redis.url);
  await vote(0, 0);
  await vote(1, 0);
  await begin(30);
  await client.config("SET", "maxmemory", "1");

  await overrideElections(
    client,
    { ...runner.keys, head: () => runner.keys.head(0) },
    new TrustMode(parseRedisUrl(redis.url), {}),
  );

  const newcomer = { generation: 30, elected: 20, journal: "new" };
  expect(await vote(0, 0, newcomer)).toMatchObject({ status: "VOTED", elected: 30 });
});

it("refuses to start with a record that it cannot read", async () => {
  const directory = new JournalDirectory(deployment.folder(), "cc:");
  mkdirSync(join(directory.path, directory.voteName(0)));

  await expect(voterWith(directory).start()).rejects.toThrow(/voter-0\.json.*EISDIR/);
});

it("does not repeat a probe's number after the data went back", async () => {
  const { client, head, probe } = await open();
  const { probe: first } = await probe();

  await client.hdel(head, "probe");

  await eventually(async () => Number((await client.time())[0]) * 1e6 > first);
  expect((await probe()).probe).toBeGreaterThan(first);
});

it("gives a name away only if both other voters answer the claim, and its holder does not", async () => {
  const { vote, probe } = await open();
  await vote(0, 0);
  const { status, probe: claim } = await vote(0, 0, { journal: "new" });
  async function takeOver(): Promise<string> {
    return (await vote(0, claim, { journal: "new", claim })).status;
  }
  await vote(1, claim);
  await vote(2, claim - 1);
  expect([status, await takeOver()]).toEqual(["TAKEN", "TAKEN"]);
  expect((await probe()).answered).toBeLessThan(claim);

  await vote(2, claim, { journal: "lost too" });
  await vote(0, claim);
  expect(await takeOver()).toBe("TAKEN");
  await vote(0, claim - 1);
  expect(await takeOver()).toBe("VOTED");
});

it("trusts a primary for the window from the time at which the probe was sent", async () => {
  const { runner, begin, vote, probe } = await open();
  const now = vi.spyOn(systemClock, "monotonicMs").mockReturnValue(1_000);
  onTestFinished(() => {
    now.mockRestore();
  });
  const method = voteProofs(runner);
  const prober = method.createProber(0);
  async function answerAt(atMs: number, generation: number): Promise<void> {
    const { probe: number } = await probe();
    for (const voter of [0, 1]) await vote(voter, number, { generation });
    now.mockReturnValue(atMs);
    await prober.probe(false);
  }
  await prober.probe(false);
  expect(prober.untilMs).toBe(-Infinity);

  await answerAt(3_000, 10);
  expect(prober.untilMs).toBe(1_000 + VOTE_WINDOW_MS - 5);

  const reconnected = method.createProber(0);
  expect(reconnected.untilMs).toBe(-Infinity);
  await reconnected.probe(false);
  expect(reconnected.untilMs).toBe(prober.untilMs);

  await begin(11);
  await answerAt(4_000, 11);
  expect(prober.untilMs).toBe(1_000 + VOTE_WINDOW_MS - 5);
});

it("never votes in a lower generation, even after a restart", async () => {
  const { runner } = await open();
  const directory = new JournalDirectory(deployment.folder(), "cc:");
  const send = vi.spyOn(runner, "send");
  async function voteIn(...generations: number[]): Promise<void> {
    const voter = voterWith(directory);
    await voter.start();
    const calls = send.mock.settledResults.length;
    for (const generation of generations) {
      voter.answer(runner, { head: { partition: 0, generation, sequence: 0 }, probe: 1 });
    }
    await eventually(() => send.mock.settledResults[calls]?.type === "fulfilled");
    voter.stop();
  }

  await voteIn(20);
  await voteIn(10, 21);

  const votes = send.mock.calls.map(([, { args }]) => JSON.parse(String(args[0])) as object);
  expect(votes).toMatchObject([{ generation: 20 }, { generation: 21 }]);
});

it("lets a later process with the holder's journal vote, and no earlier one", async () => {
  const { vote } = await open();
  await vote(0, 0, { started: 5 });

  expect(await vote(0, 0, { started: 6 })).toMatchObject({ status: "VOTED" });
  expect(await vote(0, 0, { started: 5 })).toMatchObject({ status: "TAKEN" });
});

it("claims a name only once the holder's votes have expired", async () => {
  const { runner, vote } = await open();
  await vote(0, 0);
  const directory = new JournalDirectory(deployment.folder(), "cc:");
  const voter = voterWith(directory);
  await voter.start();
  const send = vi.spyOn(runner, "send");
  const now = vi.spyOn(systemClock, "monotonicMs");
  onTestFinished(() => {
    now.mockRestore();
    voter.stop();
  });

  for (const [index, atMs] of [0, 4_000, 7_000, 8_000].entries()) {
    now.mockReturnValue(atMs);
    await eventually(() => {
      voter.answer(runner, { head: { partition: 0, generation: 10, sequence: 0 }, probe: 1 });
      return send.mock.settledResults[index]?.type === "fulfilled";
    });
  }

  const hasClaim = send.mock.calls.map(([, { args }]) => String(args[0]).includes("claim"));
  expect(hasClaim).toEqual([false, false, false, true]);
});
