import assert from "node:assert/strict";

import { sharedMs } from "../../../test/kit/services/service-fleet.js";
import type { Watchers } from "../../load/processes/watchers.js";
import { startRemote } from "../../load/remote.js";
import { MAX_STALENESS_ENV } from "../../load/sdk.js";
import { revoke } from "../../load/streams.js";
import { formatNumber } from "../../runner/report/format.js";
import { cpuOf, measure } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { seedSessions } from "../../runner/seed.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "Mass reconnection",
  question: "How long do 2,000 clients take to catch up after they all reconnect at once?",
  tables: [
    {
      heading: "Measurement",
      rows: {
        "until all have caught up": "Until the last client has caught up",
      },
      columns: {
        Time: "*",
      },
    },
  ],
  async run(bench) {
    const [count, roundCount] = bench.quick ? [30, 1] : [2_000, 3];
    const redis = await startRedis(bench);
    // Keep one instance running. Without an instance that has followed the log, the replacement
    // would start a new generation and reset every client.
    await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
    let instance = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV });
    const { address, port } = instance;
    const sdks = await startRemote<Watchers>(bench, "watchers", { args: [address, "sdk"] });
    await sdks.call("growTo", count);
    const rounds = [];
    for (const session of await seedSessions(address, roundCount)) {
      bench.progress(`herd ${rounds.length + 1} of ${roundCount}`);
      await sdks.call("cacheSessions", [session]);
      await sdks.call("expect", [session]);
      const before = await sdks.call("counters");
      sdks.child.pause();
      await instance.child.kill();
      instance = await startAuthority(bench, redis, { env: MAX_STALENESS_ENV, port });
      await revoke(instance.api, session);
      const processes = { server: instance.child.pid, Redis: redis.pid, SDKs: sdks.child.pid };
      rounds.push(
        await measure(processes, async () => {
          const startMs = sharedMs();
          sdks.child.resume();
          await sdks.call("arrivals");
          await sdks.call("untilStreaming");
          return { count, ms: sharedMs() - startMs };
        }),
      );
      const after = await sdks.call("counters");
      assert(after.streamsOpened - before.streamsOpened >= count, "Not every SDK reconnected");
      assert.equal(after.resets, before.resets, "An SDK client was reset");
    }
    return {
      figures: [
        cost(
          "until all have caught up",
          "ms",
          rounds.map(({ ms }) => ms),
        ),
        cpuOf("reconnection", rounds, "server"),
        cpuOf("reconnection", rounds, "Redis"),
        cpuOf("reconnection", rounds, "SDKs"),
      ],
      notes: [
        `The scenario pauses a process with ${formatNumber(count)} SDK clients, kills and replaces their authority instance, revokes a session, and resumes the process. L is 60 s. Afterwards, every client had a new watch stream and a valid cache lease, and had received the revocation exactly once. No client lost its position in the revocation log.`,
      ],
    };
  },
};
