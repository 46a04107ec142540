// Sentinel promotes a superseded primary again. The voters elect it only in a later epoch than the
// one in their files, which a release has written (P-145).

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { ValidationOutcome } from "@coatcheck/proto";
import { describe, expect, it } from "vitest";

import { failure } from "../kit/clients/session-api.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import type { RedisServer } from "../kit/redis/start-redis.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { isSupported, releasesSince, SUPPORTED } from "./support/releases.ts";
import { type Builds, DURABLE, startQuorum } from "./support/voters.ts";

const { VALID, REVOKED, NOT_FOUND } = ValidationOutcome;

/** Longer than a failback takes once nothing prevents it. */
const REFUSAL_MS = 10_000;

/** Starts voters, and fails over to a replica, on which one user logs out and another logs in. */
async function failOver(builds: Builds) {
  const topology = { replicas: 1, downAfterMs: [3_000, 60_000, 60_000], config: DURABLE };
  const redis = await deployment.startRedis({ topology: "sentinel", ...topology });
  const [old, next] = redis.servers as [RedisServer, RedisServer];
  const voters = await startQuorum(builds, old, redis.url);
  const [live, ended] = [await voters[0].logIn(), await voters[0].logIn()];
  await old.admin.publish("marker", "replicated");
  await old.admin.wait(1, 0);
  // The old primary must not receive the new one's data when it returns.
  await next.admin.config("SET", "repl-diskless-sync-delay", "600");
  await old.kill();
  await voters[0].logOut(ended);
  const lost = await voters[1].logIn();
  for (const { journal } of voters)
    await eventually(() => Math.min(...readVoteFile(journal).content.epoch) > 0);

  async function failBack(): Promise<void> {
    await old.start();
    await eventually(async () => (await old.admin.info("replication")).includes("role:slave"));
    await next.kill();
    await eventually(async () => (await redis.primary()) === old);
  }
  return { old, voters, tokens: [live, ended, lost], failBack };
}

function readVoteFile(journal: string) {
  const name = readdirSync(journal).find((each) => /\.voter-\d\.json$/.test(each)) ?? "";
  const path = join(journal, name);
  return { path, content: JSON.parse(readFileSync(path, "utf8")) as { epoch: number[] } };
}

function shiftEpochs(journal: string, by: number): void {
  const { path, content } = readVoteFile(journal);
  writeFileSync(
    path,
    JSON.stringify({ ...content, epoch: content.epoch.map((each) => each + by) }),
  );
}

describe.each(releasesSince("89ad1710"))(
  "the voters of release $name",
  { timeout: 600_000 },
  ({ name }) => {
    const release = new Build(name);

    it("leave epochs with which current voters fail back", async () => {
      const { old, voters, tokens, failBack } = await failOver([release, release, release]);
      await Promise.all(voters.map((voter) => voter.stop()));
      await failBack();

      // A voter that has seen a later epoch than the Sentinels' must not consent.
      const [first, , third] = voters;
      shiftEpochs(third.journal, 100);
      await Promise.all(voters.map((voter) => voter.start(CURRENT)));
      await eventually(() => first.instance().child.stderr.includes("superseded"));
      await sleep(REFUSAL_MS);
      expect((await failure(first.instance().api.validate(tokens[0] ?? ""))).code).toBe(
        "UNAVAILABLE",
      );
      await third.stop();
      shiftEpochs(third.journal, -100);
      await third.start(CURRENT);

      for (const voter of voters)
        expect(await voter.outcomes(...tokens)).toEqual([VALID, REVOKED, NOT_FOUND]);

      if (!isSupported(name)) return;
      await voters[0].stop();
      await voters[0].start(release);
      await voters[0].untilVoting(old);
      expect(await voters[0].outcomes(...tokens)).toEqual([VALID, REVOKED, NOT_FOUND]);
    });
  },
);

it.each(SUPPORTED)(
  "voters of release $name fail back together with a current voter, and replay the logout",
  { timeout: 600_000 },
  async ({ name }) => {
    const release = new Build(name);
    const { voters, tokens, failBack } = await failOver([release, CURRENT, release]);

    await failBack();

    for (const voter of voters)
      expect(await voter.outcomes(...tokens)).toEqual([VALID, REVOKED, NOT_FOUND]);
  },
);
