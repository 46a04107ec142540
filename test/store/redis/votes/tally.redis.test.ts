// Which votes `vote_primary.lua` counts, and how long a prober trusts them (P-131, P-134).

import { systemClock } from "#server/base/clock.js";
import { silentLog } from "#server/base/log.js";
import { connectOnce } from "#server/store/redis/connection/connect-once.js";
import { createScriptClient } from "#server/store/redis/connection/create-client.js";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.js";
import {
  sendVote,
  VOTE_WINDOW_MS,
  voteProofs,
  type VoteRunner,
} from "#server/store/redis/connection/vote-proofs.js";
import { JournalDirectory } from "#server/store/redis/journal/journal-directory.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import type { Reply } from "#server/store/redis/scripts/reply.js";
import { callScript } from "#server/store/redis/scripts/script-loader.js";
import { Voter } from "#server/store/redis/votes/voter.js";
import { expect, inject, it, onTestFinished, vi } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.js";
import { eventually } from "../../../kit/time/eventually.js";

/** Opens generation 10 in partition 0. */
async function open(url = inject("redisUrl")) {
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
    const holder = { journal: `j${voter}`, started: 1, claim: undefined };
    const ballot = { voter, answer, generation: 10, elected: 10, ...holder, ...overrides };
    return await sendVote(runner, 0, ballot);
  }
  await begin(10);
  return { client, head: keys.head(0), runner, begin, vote, probe: () => sendVote(runner, 0) };
}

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

it("elects a promoted replica that lacks the latest election, in a new generation", async () => {
  const primary = await deployment.startRedis();
  const { client, begin, vote, probe } = await open(primary.url);
  await vote(0, 0);
  await vote(1, 0);
  await client.replicaof("127.0.0.1", "1");
  await client.replicaof("NO", "ONE");
  await expect(probe()).rejects.toThrow(/^CLOSED/);

  await begin(30);
  await vote(0, 0, { generation: 30, elected: 20 });

  expect(await vote(1, 0, { generation: 30, elected: 20 })).toMatchObject({ elected: 30 });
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
  const prober = voteProofs(runner).createProber(0);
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

  await begin(11);
  await answerAt(4_000, 11);
  expect(prober.untilMs).toBe(1_000 + VOTE_WINDOW_MS - 5);
});

it("never votes in a lower generation, even after a restart", async () => {
  const { runner } = await open();
  const directory = new JournalDirectory(deployment.folder(), "cc:");
  const send = vi.spyOn(runner, "send");
  async function voteIn(...generations: number[]): Promise<void> {
    const voter = new Voter({ voter: 0, directory, log: silentLog });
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
  const voter = new Voter({ voter: 0, directory, log: silentLog });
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
