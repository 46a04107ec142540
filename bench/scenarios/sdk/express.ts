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

export const scenario: Scenario = {
  question:
    "How many pages and logins does one Express application serve, with the SDK and without?",
  async run(bench) {
    const users = bench.quick ? 10 : 1_000;
    const ours = await openSite(bench, "coatcheck", users);
    const usual = await openSite(bench, "express-session", users);
    const cached = await openSite(bench, "node-redis", users);
    const direct = await startStage(bench);
    await seedLoad(direct, "create", { subjects: users });
    const rounds = {
      ...(await interleave(bench, 5, {
        "page with express-session": usual.pages,
        "page with the SDK": ours.pages,
        "page with the node-redis cache": cached.pages,
      })),
      ...(await interleave(bench, 5, {
        "login with the SDK": ours.logins,
        "login with express-session": usual.logins,
        CreateSession: (round) => ghzRound(direct, "create", lengthFlags(bench, round)),
      })),
    };
    function compare(over: keyof typeof rounds, under: typeof over, target?: Target): Figure {
      return ratio(`${over} / ${under}`, rates(rounds, over, under), target);
    }
    return {
      figures: [
        compare("page with the SDK", "page with express-session", { row: "j", atLeast: 1.9 }),
        compare("login with the SDK", "login with express-session", { row: "j", atLeast: 0.6 }),
        compare("CreateSession", "login with express-session", { row: "j", atLeast: 0.6 }),
        compare("page with the SDK", "page with the node-redis cache"),
        ...throughputFigures(rounds),
      ],
      notes: [
        `The applications of bench/rivals, each with a Redis of its own, under wrk with the cookies of ${users} users in turn.`,
        "No request failed or was refused, a page without a cookie was, and each login left a session in Redis.",
        "CreateSession is the call alone, without Express and the SDK. It comes from ghz, and each evicts a session.",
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
