import assert from "node:assert/strict";

import { startAuthority, startRedis } from "../../core/deployment.js";
import {
  interleave,
  measure,
  rates,
  type Throughput,
  throughputFigures,
} from "../../core/rounds.js";
import type { Bench, Figure, Scenario, Target } from "../../core/scenario.js";
import { ratio } from "../../core/statistics.js";
import { logIn, startApp, visit } from "../../fleet/apps.js";
import { inLanes } from "../../fleet/load.js";
import { LONGEST_BOUND } from "../../fleet/sdk.js";
import { runWrk } from "../../fleet/wrk.js";
import { seedLoad } from "../../ghz/seed-load.js";
import { ghzRound, lengthFlags } from "../../load/ghz-rounds.js";
import { startStage } from "../../load/stage.js";
import { formatNumber } from "../../report/format.js";

export const scenario: Scenario = {
  title: "Express pages and logins",
  question:
    "How many pages and logins per second does an Express application serve with each session library?",
  tables: [
    {
      heading: "Library",
      rows: {
        "the SDK": "Coatcheck",
        "express-session": "express-session with connect-redis",
        "the node-redis cache": "node-redis client-side cache",
      },
      columns: {
        "Pages per second": "pages with *",
        "Logins per second": "logins with *",
      },
    },
  ],
  async run(bench) {
    const users = bench.quick ? 10 : 1_000;
    const ours = await openSite(bench, "coatcheck", users);
    const usual = await openSite(bench, "express-session", users);
    const cached = await openSite(bench, "node-redis", users);
    const direct = await startStage(bench);
    await seedLoad(direct, "create", { subjects: users });
    const rounds = {
      ...(await interleave(bench, 5, {
        "pages with express-session": usual.pages,
        "pages with the SDK": ours.pages,
        "pages with the node-redis cache": cached.pages,
      })),
      ...(await interleave(bench, 5, {
        "logins with the SDK": ours.logins,
        "logins with express-session": usual.logins,
        CreateSession: (round) => ghzRound(direct, "create", lengthFlags(bench, round)),
      })),
    };
    function compare(over: keyof typeof rounds, under: typeof over, target?: Target): Figure {
      return ratio(`Rate of ${over}, relative to ${under}`, rates(rounds, over, under), target);
    }
    return {
      figures: [
        compare("pages with the SDK", "pages with express-session", { atLeast: 1.9 }),
        compare("logins with the SDK", "logins with express-session", { atLeast: 0.6 }),
        compare("CreateSession", "logins with express-session", { atLeast: 0.6 }),
        compare("pages with the SDK", "pages with the node-redis cache"),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The same application runs with each library and its own Redis. wrk sends the cookies of ${formatNumber(users)} users in turn. No request failed, a page request without a cookie was rejected, and every login stored a session. The \`CreateSession\` figure is for the gRPC call alone, sent by ghz, and each of those calls evicts an older session.`,
      ],
    };
  },
};

/** Starts an application with its store, logs users in, and returns the rounds that it can run. */
async function openSite(bench: Bench, name: string, users: number) {
  const redis = await startRedis(bench);
  const env = bench.quick ? LONGEST_BOUND : {};
  const replica = name === "coatcheck" ? await startAuthority(bench, redis, { env }) : undefined;
  const app = await startApp(
    bench,
    name,
    replica ? [`grpc://${replica.address}`, "connected"] : [redis.url],
  );
  const store = { ...(replica && { server: replica.child.pid }), Redis: redis.pid };
  const processes = { app: app.child.pid, ...store };
  const cookies: string[] = [];
  await inLanes({ count: users, width: 16 }, async () => cookies.push(await logIn(app)));
  assert.equal(await visit(app, ""), 401);
  async function countSessions(): Promise<number> {
    const pattern = replica ? "*}:s:*" : "sess*";
    return Number(await redis.admin.eval("return #redis.call('KEYS', ARGV[1])", 0, pattern));
  }
  const page = { method: "GET", url: `${app.origin}/me`, cookies } as const;
  const login = { method: "POST", url: `${app.origin}/login`, cookies: [""] } as const;
  return {
    pages: () => measure(processes, () => runWrk(bench, page)),
    logins: async (): Promise<Throughput> => {
      const before = await countSessions();
      const round = await measure(processes, () => runWrk(bench, login));
      assert((await countSessions()) - before >= round.count, "Logins left no session");
      return round;
    },
  };
}
