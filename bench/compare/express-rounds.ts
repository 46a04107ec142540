import assert from "node:assert/strict";

import { MAX_STALENESS_ENV } from "../load/sdk.js";
import { runWrk } from "../load/wrk.js";
import type { BuildOptions } from "../runner/builds.js";
import { runConcurrently } from "../runner/concurrency.js";
import type { Processes } from "../runner/cpu.js";
import { measure, type Throughput } from "../runner/rounds.js";
import type { Bench } from "../runner/scenario.js";
import { startAuthority, startRedis } from "../runner/servers.js";
import { type App, logIn, startApp, visit } from "./apps.js";

/** The applications whose store is an authority. */
const COATCHECK_APPS = ["express-adapter", "replacement"];

interface Site {
  readonly app: App;
  readonly store?: Processes;
}

interface SiteOptions extends BuildOptions {
  readonly users: number;
  readonly variant?: string;
  /** Directives for Redis, as in redis.conf. */
  readonly redis?: Readonly<Record<string, string>>;
}

type Round = (round: { isWarmUp: boolean }) => Promise<Throughput & { count: number }>;

export interface SiteWithUsers extends Site {
  readonly appPid: number;
  readonly storePids: readonly number[];
  readonly cookies: readonly string[];
  /** Logs in further users, and returns their cookies. */
  readonly logUsersIn: (query?: string) => Promise<string[]>;
  readonly pages: Round;
  readonly logins: Round;
}

/** Returns a round of requests for the page that reads the session. */
export function pagesOf(bench: Bench, site: Site, cookies: readonly string[]): Round {
  return roundOf(bench, site, { method: "GET", url: `${site.app.origin}/me`, cookies });
}

/** A warm-up is long enough for V8 to optimize the hot code. */
function roundOf(bench: Bench, { app, store }: Site, load: Parameters<typeof runWrk>[1]): Round {
  return ({ isWarmUp }) =>
    measure({ app: app.child.pid, ...store }, () =>
      runWrk(bench, { ...load, flags: isWarmUp ? ["-d4s"] : [] }),
    );
}

/** Starts an application with its store, logs users in, and returns the rounds that it can run. */
export async function startAppWithStore(
  bench: Bench,
  name: string,
  options: SiteOptions,
): Promise<SiteWithUsers> {
  const { build } = options;
  const redis = await startRedis(bench, options.redis);
  const env = bench.quick ? MAX_STALENESS_ENV : {};
  const authority = COATCHECK_APPS.includes(name)
    ? await startAuthority(bench, redis, { env, build, name: `authority-of-${name}` })
    : undefined;
  const args = authority
    ? [`grpc://${authority.address}`, redis.url]
    : [redis.url, options.variant ?? ""];
  const app = await startApp(bench, name, { args, build });
  const store = { ...(authority && { server: authority.child.pid }), Redis: redis.pid };
  const site = { app, store };

  async function logUsersIn(query?: string): Promise<string[]> {
    const cookies: string[] = [];
    await runConcurrently({ count: options.users, width: 16 }, async () =>
      cookies.push(await logIn(app, query)),
    );
    return cookies;
  }
  async function countSessions(): Promise<number> {
    const pattern = authority ? "*}:s:*" : "sess*";
    return Number(await redis.admin.eval("return #redis.call('KEYS', ARGV[1])", 0, pattern));
  }
  const cookies = await logUsersIn();
  assert.equal(await visit(app, ""), 401);
  const logins = roundOf(bench, site, {
    method: "POST",
    url: `${app.origin}/login`,
    cookies: [""],
  });
  return {
    ...site,
    appPid: app.child.pid,
    storePids: Object.values(store),
    cookies,
    logUsersIn,
    pages: pagesOf(bench, site, cookies),
    logins: growing(logins, countSessions, "Logins left no session"),
  };
}

/** Returns a round of requests for the page that counts its views in the session. */
export function viewsOf(bench: Bench, site: Site, cookies: readonly string[]): Round {
  const { origin } = site.app;
  async function countViews(): Promise<number> {
    let views = 0;
    await runConcurrently({ count: cookies.length, width: 16 }, async (index) => {
      const response = await fetch(`${origin}/views`, {
        headers: { cookie: cookies[index] ?? "" },
      });
      const ownViews = Number(await response.text());
      views += ownViews;
    });
    return views;
  }
  const views = roundOf(bench, site, { method: "POST", url: `${origin}/view`, cookies });
  return growing(views, countViews, "Changes were not saved");
}

/** Makes a round fail unless `count` grows with each of its requests. */
function growing(round: Round, count: () => Promise<number>, message: string): Round {
  return async (options) => {
    const before = await count();
    const result = await round(options);
    assert((await count()) - before >= result.count, message);
    return result;
  };
}
