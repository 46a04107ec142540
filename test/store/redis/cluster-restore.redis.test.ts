import { mintSessionId } from "#server/session/token.ts";
import { applyJournals } from "#server/store/redis/restore.ts";
import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { createRedisHarness } from "../../kit/redis/harness.ts";
import { backUp } from "../../kit/redis/snapshots.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { subjectOf, World } from "../contract/world.ts";

it("applies a journal to the one cluster node that was restored (F-23)", async () => {
  const cluster = await deployment.startRedis({ topology: "cluster" });
  const folder = deployment.folder();
  const [first] = cluster.servers;
  const options = { url: cluster.url, namespace: "cc:", maxStalenessMs: 3_000, logRetention: 100 };
  async function withWorld<Result>(work: (world: World) => Promise<Result>, journalPath?: string) {
    const harness = await createRedisHarness(cluster.url, {
      ...options,
      adminUrl: first.url,
      journalPath,
    });
    try {
      return await work(await eventually(() => World.join(harness)));
    } finally {
      await harness.store.close();
      harness.redis.disconnect();
    }
  }
  const { sessions, restore } = await withWorld(async (world) => {
    // The first partition is on the first node, and the last partition on the last node.
    const created = await Promise.all(
      [0, 15].map((each) =>
        eventually(() =>
          world.create({ sessionId: mintSessionId(each), subject: subjectOf(each) }),
        ),
      ),
    );
    const backup = await backUp(first);
    for (const session of created) await world.revoke(session);
    return { sessions: created, restore: backup };
  }, folder);
  await restore();
  await eventually(async () => (await first.admin.cluster("INFO")).includes("state:ok"));

  expect(await applyJournals(options, [folder])).toMatchObject({ revocations: 1 });

  const outcomes = await withWorld((world) =>
    Promise.all(sessions.map((session) => eventually(() => world.outcome(session)))),
  );
  expect(outcomes).toEqual(["revoked", "revoked"]);
});
