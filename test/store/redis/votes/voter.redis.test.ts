// A voter's name, journal and disk, and how a missing voter is reported (P-132, P-135).

import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join as joinPath } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { PARTITION_COUNT, partitionOf } from "#server/session/partition.ts";
import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { createStore } from "../fixtures.ts";
import { Member, startFleet } from "./fleet.ts";

function voteFile({ journalPath }: Member, namespace: string, voter: number): string {
  return joinPath(journalPath, `${namespace.slice(0, -1)}.voter-${voter}.json`);
}

describe("a voter", () => {
  it("whose journal is lost votes again only once both others run", async () => {
    const { old, voters, doctor, untilAllVote } = await startFleet();
    const [a, b, c] = voters;
    const { token } = await a.login();

    await b.stop();
    a.journalPath = deployment.folder();
    await a.start();
    await a.untilLogged("another process or journal has voted under its name");
    await sleep(VOTE_WINDOW_MS + 3_000);

    expect(await c.outcome(token)).toBe("UNAVAILABLE");
    expect(await doctor(old)).toMatchObject({
      level: "refuse",
      detail: expect.stringContaining("no vote from voter 0 and voter 1") as unknown,
    });
    const metrics = await fetch(`http://${c.instance.metricsAddress ?? ""}/metrics`);
    expect((await metrics.text()).match(/^coatcheck_store_voter_missing.*/gm)).toEqual([
      'coatcheck_store_voter_missing{voter="0"} 1',
      'coatcheck_store_voter_missing{voter="1"} 1',
      'coatcheck_store_voter_missing{voter="2"} 0',
    ]);
    await b.start();
    await untilAllVote(old);
    expect(await a.firstOutcome(token)).toBe("VALID");
  });

  it("that shares its name with a running one does not vote", async () => {
    const { old, voters, join } = await startFleet();
    const head = createKeySpace(deployment.namespace).head(0);
    async function holder() {
      const vote = JSON.parse((await old.admin.hget(head, "vote:0")) ?? "") as Record<
        string,
        string
      >;
      return [vote["journal"], vote["started"]];
    }
    const first = await holder();

    const twin = await join(0);
    await twin.untilLogged("give each instance its own COATCHECK_VOTER");
    await sleep(VOTE_WINDOW_MS + 3_000);
    expect(await holder()).toEqual(first);

    // With the same journal, the later process is taken for a restart.
    twin.journalPath = voters[0].journalPath;
    await twin.start();
    await voters[0].untilLogged("give each instance its own COATCHECK_VOTER");
    expect(await holder()).not.toEqual(first);
  });

  it("votes on a full Redis, and with a full disk until the generation changes", async () => {
    const { old, next, voters, promote } = await startFleet();
    const [a, b, c] = voters;
    const { token } = await a.login();
    const blocker = `${voteFile(a, deployment.namespace, 0)}.new`;

    mkdirSync(blocker);
    await c.stop();
    await old.admin.config("SET", "maxmemory", "1");
    await sleep(VOTE_WINDOW_MS + 1_000);
    expect(await b.outcome(token)).toBe("VALID");

    await old.admin.config("SET", "maxmemory", "0");
    await promote();
    for (const { endpoint } of voters) endpoint.redirect(next.port);
    await a.untilLogged("COATCHECK_JOURNAL_DIR cannot be written (EISDIR)");
    await b.untilLogged("fewer than two voters");
    const head = createKeySpace(deployment.namespace).head(0);
    const [generation, vote] = await next.admin.hmget(head, "gen", "vote:0");
    expect(vote).not.toContain(generation);
    rmSync(blocker, { recursive: true });
    expect(await b.firstOutcome(token)).toBe("VALID");
  });

  it("opens a generation above its last vote after a restart, and so does a restore", async () => {
    const { old, voters, restore } = await startFleet();
    const [a] = voters;
    const path = voteFile(a, deployment.namespace, 0);
    const head = createKeySpace(deployment.namespace).head(0);
    async function stopAfterVoteIn(generation: number): Promise<void> {
      await a.stop();
      const record = JSON.parse(readFileSync(path, "utf8")) as object;
      const voted = Array<number>(PARTITION_COUNT).fill(generation);
      writeFileSync(path, JSON.stringify({ ...record, voted }));
    }
    const ahead = (Date.now() + 600_000) * 1_000;

    await stopAfterVoteIn(ahead);
    await a.start();
    await a.untilReady();
    const generation = (await old.admin.hget(head, "gen")) ?? "";
    expect(Number(generation)).toBeGreaterThan(ahead);
    await eventually(async () => (await old.admin.hget(head, "vote:0"))?.includes(generation));

    await stopAfterVoteIn(ahead + 1e9);
    await restore(old);
    expect(Number(await old.admin.hget(head, "gen"))).toBeGreaterThan(ahead + 1e9);
  });

  it("does not vote while its replay fails", async () => {
    const { next, voters, promote } = await startFleet();
    const [a] = voters;
    const { sessionId } = await a.login();
    const head = createKeySpace(deployment.namespace).head(partitionOf(sessionId));
    await promote();
    await a.revoke(sessionId);
    const before = await next.admin.hget(head, "vote:0");

    await next.admin.call("ACL", "SETUSER", "coatcheck", "-xadd");
    a.endpoint.redirect(next.port);
    await eventually(async () => String(await next.admin.call("ACL", "LOG")).includes("xadd"));
    await sleep(2_000);
    expect(await next.admin.hget(head, "vote:0")).toBe(before);

    await next.admin.call("ACL", "SETUSER", "coatcheck", "+xadd");
    await eventually(async () => (await next.admin.hget(head, "vote:0")) !== before);
  });

  it("reads a new generation twenty more times, and then stops, even without a majority", async () => {
    const { url } = await deployment.startRedis();
    let pulls = 0;
    const store = createStore(url, {
      ...{ voter: 0, needsVotes: true, journalPath: deployment.folder(), reapIntervalMs: 0 },
      meter: (script) => (pulls += Number(script === "pull_revocations")),
    });
    await store.start();

    await expect(store.log.pull(0, undefined, 1)).rejects.toThrow();

    await eventually(() => pulls > 20);
    await sleep(2_000);
    const total = pulls;
    await sleep(1_000);
    expect(pulls).toBe(total);
  });

  it("needs a journal", async () => {
    const member = new Member({ url: "redis://127.0.0.1:1", voter: 0 });

    await expect(member.start({ journalPath: undefined })).rejects.toThrow(
      /COATCHECK_VOTER.*COATCHECK_JOURNAL_DIR/,
    );
  });
});
