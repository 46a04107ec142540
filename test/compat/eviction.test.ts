// A release and the current build take turns to evict unused sessions from one Redis. The test waits
// twice for the minimum age and for lasting memory pressure, which are both a minute.

import { partitionOf } from "#server/session/partition.js";
import { createKeySpace } from "#server/store/redis/scripts/keys.js";
import { TouchMode } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { deployment } from "../kit/deployment/vitest.js";
import { fillTo } from "../kit/redis/memory.js";
import { eventually } from "../kit/time/eventually.js";
import { Build, CURRENT } from "./support/build.js";
import { fleetsSince } from "./support/fleets.js";

const LIMIT = 32 * 2 ** 20;
const LONG_POLL = { timeoutMs: 240_000, intervalMs: 250 };
const EVICTING = { COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "1m" };

it.each(fleetsSince("89ad1710"))(
  "release $name and the current build respect each other's marks, and continue each other's count",
  { timeout: 600_000 },
  async ({ name }) => {
    const config = { appendonly: "yes", maxmemory: String(LIMIT) };
    const { url, admin } = await deployment.startRedis({ config });
    async function countEvicted(): Promise<number> {
      const heads = await admin.keys("*:head");
      const counts = await Promise.all(heads.map((head) => admin.hget(head, "evicted")));
      return counts.reduce((sum, count) => sum + Number(count), 0);
    }

    for (const [writer, evictor, total] of [
      [CURRENT, new Build(name), 1],
      [new Build(name), CURRENT, 2],
    ] as const) {
      const [writing, evicting] = await Promise.all([
        writer.serveRedis(deployment, url),
        evictor.serveRedis(deployment, url, EVICTING),
      ]);
      const client = deployment.sdk(writing);
      await eventually(() =>
        Promise.all([client.list("ada"), evicting.api.list({ subject: "ada" })]),
      );
      const marked = await client.create();
      // Each partition has its own count, so both builds must evict from the same one.
      let unused = marked;
      while (unused === marked || partitionOf(unused.session.sessionId) !== 0) {
        await writing.api.validate(unused.token.reveal(), { touch: TouchMode.TOUCH });
        unused = await client.create();
      }
      const passive = { touch: false };
      await eventually(async () => {
        const result = await client.validate(unused.token, passive);
        return result.kind === "valid" && result.source === "cache";
      });

      await fillTo(admin, LIMIT, 0.9);

      await eventually(async () => (await countEvicted()) >= total, LONG_POLL);
      await eventually(() => client.peek(unused.token, passive)?.kind !== "valid");
      expect(await client.validate(unused.token)).toMatchObject({ outcome: "not-found" });
      // A pass has examined the partition of the marked session since it reached the minimum age.
      const head = createKeySpace(deployment.namespace).head(partitionOf(marked.session.sessionId));
      await eventually(
        async () =>
          Number(await admin.hget(head, "evict:next")) > marked.session.createdAtMs + 65_000,
        LONG_POLL,
      );
      expect(await client.validate(marked.token, passive)).toMatchObject({ kind: "valid" });
      expect(await countEvicted()).toBe(total);

      await client.close();
      await Promise.all([writing.child.kill("SIGTERM"), evicting.child.kill("SIGTERM")]);
      await admin.del(await admin.keys("ballast:*"));
    }
  },
);
