import assert from "node:assert/strict";

import { logIn, startApp, visit } from "../../compare/apps.js";
import { MAX_STALENESS_ENV } from "../../load/sdk.js";
import { interleave } from "../../runner/rounds.js";
import type { Scenario } from "../../runner/scenario.js";
import { startAuthority, startRedis } from "../../runner/servers.js";
import { cost } from "../../runner/statistics.js";

export const scenario: Scenario = {
  title: "First request after a start",
  question: "How long does the first request to a new Express process take?",
  tables: [
    {
      heading: "Library",
      rows: {
        "SDK after ready()": "Coatcheck, after awaiting `ready()`",
        "SDK without ready()": "Coatcheck, without `ready()`",
        "express-session": "express-session with connect-redis",
        "node-redis cache": "node-redis client-side cache",
      },
      columns: {
        "Response time": "*",
      },
    },
  ],
  async run(bench) {
    const redis = await startRedis(bench);
    const authority = `grpc://${(await startAuthority(bench, redis, { env: MAX_STALENESS_ENV })).address}`;
    const cookies = new Map<string, string>();
    async function firstRequestMs(name: string, ...args: string[]): Promise<number> {
      if (!cookies.has(name)) {
        const earlier = await startApp(bench, name, { args });
        cookies.set(name, await logIn(earlier));
        await earlier.child.kill();
      }
      const app = await startApp(bench, name, { args });
      const startMs = performance.now();
      assert.equal(await visit(app, cookies.get(name) ?? ""), 200);
      const ms = performance.now() - startMs;
      await app.child.kill();
      return ms;
    }
    const rounds = await interleave(bench, 7, {
      "SDK after ready()": () => firstRequestMs("coatcheck", authority, "connected"),
      "SDK without ready()": () => firstRequestMs("coatcheck", authority, "unconnected"),
      "express-session": () => firstRequestMs("express-session", redis.url),
      "node-redis cache": () => firstRequestMs("node-redis", redis.url),
    });
    return {
      figures: Object.entries(rounds).map(([name, times]) => cost(name, "ms", times)),
      notes: [
        "Each round starts a new process and sends it the cookie from an earlier login. Every process accepted the session. The other libraries connect to Redis before the application listens, which corresponds to awaiting `ready()` in the SDK.",
      ],
    };
  },
};
