// A cluster that loses one primary.

import { sleep } from "#server/base/clock.ts";
import { subjectPartition } from "#server/session/partition.ts";
import { VOTE_WINDOW_MS } from "#server/store/redis/connection/vote-proofs.ts";
import { describe, expect, it } from "vitest";

import { deployment } from "../../../kit/deployment/vitest.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { Member } from "../votes/fleet.ts";

const SUBJECTS = Array.from({ length: 40 }, (_, index) => `user-${index}`);
/** The subjects on the first primary, and on the others. Partitions are in slot order. */
const LOST = SUBJECTS.filter((subject) => subjectPartition("acme", subject) <= 4);
const HEALTHY = SUBJECTS.filter((subject) => subjectPartition("acme", subject) >= 6);

describe.each([
  ["without votes", false],
  ["with votes", true],
])("%s", (_, needsVotes) => {
  async function start() {
    const config = { "cluster-require-full-coverage": "no" };
    const { url, servers } = await deployment.startRedis({ topology: "cluster", config });
    const member = new Member({ url, voter: needsVotes ? 0 : undefined });
    await member.start({ needsVotes });
    if (needsVotes) await new Member({ url, voter: 1 }).start();
    const { api } = member.instance;
    await eventually(() => Promise.all(SUBJECTS.map((subject) => api.create({ subject }))));
    return { member, api, lost: servers[0] };
  }

  it.each(["kill", "pause"] as const)("no login on another shard fails after a %s", async (end) => {
    const { api, lost } = await start();
    await lost[end]();

    const failures: string[] = [];
    // The proofs from before the loss expire meanwhile.
    for (const endMs = performance.now() + VOTE_WINDOW_MS + 1_000; performance.now() < endMs;) {
      api.create({ subject: LOST[0] ?? "" }).catch(() => undefined);
      const logins = await Promise.allSettled(HEALTHY.map((subject) => api.create({ subject })));
      for (const login of logins) if ("reason" in login) failures.push(String(login.reason));
      await sleep(100);
    }

    expect(new Set(failures)).toEqual(new Set());
  });

  it("a primary that restarts at its address with older data undoes no logout", async () => {
    const { member, api, lost } = await start();
    const subject = LOST[0] ?? "";
    const [ended, live] = [await api.create({ subject }), await api.create({ subject })];
    await lost.admin.save();
    await member.revoke(ended.session?.sessionId ?? "");

    await lost.restart();

    expect(await member.firstOutcome(ended.token)).toBe("REVOKED");
    expect(await member.firstOutcome(live.token)).toBe("VALID");
  });
});
