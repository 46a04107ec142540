// A release and the current build take turns to evict unused sessions from one Redis. The test waits
// twice for the minimum age and for lasting memory pressure, which are both a minute. Only a supported
// release runs beside the current build. An earlier one stops first.

import { partitionOf } from "#server/session/partition.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { TouchMode } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { Deployment } from "../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../kit/deployment/timing.ts";
import { fillTo } from "../kit/redis/memory.ts";
import { eventually } from "../kit/time/eventually.ts";
import { Build, CURRENT } from "./support/build.ts";
import { isSupported, releasesSince } from "./support/releases.ts";

const LIMIT = 32 * 2 ** 20;
const LONG_POLL = { timeoutMs: 240_000, intervalMs: 250 };
const EVICTING = { COATCHECK_EVICT_UNUSED_SESSIONS_AFTER: "1m" };

it.concurrent.each(releasesSince("89ad1710"))(
  "an eviction after release $name respects the marks, and continues the count",
  { timeout: 600_000 },
  async ({ name }) => {
    await using deployment = new Deployment(LONG_TIMING);
    const release = new Build(name);
    const config = { appendonly: "yes", maxmemory: String(LIMIT) };
    const { url, admin } = await deployment.startRedis({ config });
    async function countEvicted(): Promise<number> {
      const heads = await admin.keys("*:head");
      const counts = await Promise.all(heads.map((head) => admin.hget(head, "evicted")));
      return counts.reduce((sum, count) => sum + Number(count), 0);
    }

    for (const [writer, evictor, total] of [
      [isSupported(name) ? CURRENT : release, release, 1],
      [release, CURRENT, 2],
    ] as const) {
      const writing = await writer.serveRedis(deployment, url);
      let client = await writer.connect(deployment, writing);
      const marked = await client.create();
      // Each partition has its own count, so both builds must evict from the same one.
      let unused = marked;
      while (unused === marked || partitionOf(unused.session.sessionId) !== 0) {
        await writing.api.validate(unused.token.reveal(), { touch: TouchMode.TOUCH });
        unused = await client.create();
      }
      const [markedToken, unusedToken] = [marked.token.reveal(), unused.token.reveal()];
      if (!isSupported(name)) await Promise.all([client.close(), writing.child.kill("SIGTERM")]);
      const evicting = await evictor.serveRedis(deployment, url, EVICTING);
      if (!isSupported(name)) client = await evictor.connect(deployment, evicting);
      // An SDK before 0.6.0 accepts guests without the option, which it does not know.
      const hasOption = isSupported(name) || evictor === CURRENT;
      const passive = { touch: false, ...(hasOption && { allowAnonymous: true }) };
      await eventually(async () => {
        const result = await client.validate(unusedToken, passive);
        return result.kind === "valid" && result.source === "cache";
      });

      await fillTo(admin, LIMIT, 0.9);

      await eventually(async () => (await countEvicted()) >= total, LONG_POLL);
      await eventually(() => client.peek(unusedToken, passive)?.kind !== "valid");
      expect(await client.validate(unusedToken)).toMatchObject({ outcome: "not-found" });
      // A pass has examined the partition of the marked session since it reached the minimum age.
      const head = createKeySpace(deployment.namespace).head(partitionOf(marked.session.sessionId));
      await eventually(
        async () =>
          Number(await admin.hget(head, "evict:next")) > marked.session.createdAtMs + 65_000,
        LONG_POLL,
      );
      expect(await client.validate(markedToken, passive)).toMatchObject({ kind: "valid" });
      expect(await countEvicted()).toBe(total);

      await client.close();
      await Promise.all([writing.child.kill("SIGTERM"), evicting.child.kill("SIGTERM")]);
      await admin.del(await admin.keys("ballast:*"));
    }
  },
);
