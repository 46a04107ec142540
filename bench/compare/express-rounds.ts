import assert from "node:assert/strict";

import { hasDefaultTimeouts, type Setup, startSetup } from "../load/setup.js";
import { runWrk, type WrkResult } from "../load/wrk.js";
import type { BuildOptions } from "../runner/builds.js";
import { runConcurrently } from "../runner/concurrency.js";
import type { Processes } from "../runner/cpu.js";
import { measure, type Throughput } from "../runner/rounds.js";
import type { Bench } from "../runner/scenario.js";
import { APPEND_ONLY, type BenchRedis, startRedis } from "../runner/servers.js";
import { type App, logIn, startApp, visit } from "./apps.js";

/** The applications whose store is an authority. */
const COATCHECK_APPS = ["express-adapter", "replacement", "sdk-calls"];

/** An application and the processes of its stores. */
interface Site {
  readonly app: App;
  readonly store?: Processes;
}

export interface SiteWithStore extends Site {
  readonly store: Processes;
  /** The Redis that the application uses directly. For the replacement, it is the old store. */
  readonly redis: BenchRedis;
  readonly countSessions: () => Promise<number>;
}

interface SiteOptions extends BuildOptions {
  readonly variant?: string;
  /** @default a Redis of its own */
  readonly redis?: BenchRedis;
}

/** `flags` are for wrk. */
export type Round = (round: {
  readonly isWarmUp: boolean;
  readonly flags?: readonly string[];
}) => Promise<Throughput & WrkResult>;

/** Returns the environment with which `sdk.mjs` connects to a setup. */
export function sdkEnvironment(bench: Bench, setup: Setup): Setup["variables"] {
  return { ...setup.caller("login"), ...(!hasDefaultTimeouts(bench) && { DEADLINE_MS: "30000" }) };
}

/** Starts an application with its stores. */
export async function startSite(
  bench: Bench,
  name: string,
  { build, variant = "", ...options }: SiteOptions = {},
): Promise<SiteWithStore> {
  const redis = options.redis ?? (await startRedis(bench, APPEND_ONLY));
  const setup = COATCHECK_APPS.includes(name)
    ? await startSetup(bench, { build, name: `authority-of-${name}${variant}` })
    : undefined;
  const env = setup ? sdkEnvironment(bench, setup) : {};
  const app = await startApp(bench, name, { args: [redis.url, variant], build, env });
  if (name !== "no-sessions") assert.equal(await visit(app, ""), 401);
  const store: Processes = setup
    ? { server: setup.child.pid, Redis: [setup.redis.pid, redis.pid] }
    : { Redis: redis.pid };
  async function countSessions(): Promise<number> {
    const { admin } = setup?.redis ?? redis;
    const pattern = setup ? "*}:s:*" : "sess*";
    return Number(await admin.eval("return #redis.call('KEYS', ARGV[1])", 0, pattern));
  }
  return { app, store, redis, countSessions };
}

/** The number of users whose cookies a round sends in turn. */
export function userCount({ quick }: Bench): number {
  return quick ? 100 : 1_000;
}

/** Logs new users in, and returns their cookies. */
export async function logUsersIn(bench: Bench, { app }: Site, query?: string): Promise<string[]> {
  const cookies: string[] = [];
  await runConcurrently({ count: userCount(bench), width: 16 }, async () =>
    cookies.push(await logIn(app, query)),
  );
  return cookies;
}

/** Moves sessions of the old store, and returns the cookies that their browsers then hold. */
export async function moveUsers({ app }: Site, oldCookies: readonly string[]): Promise<string[]> {
  const cookies: string[] = [];
  await runConcurrently({ count: oldCookies.length, width: 16 }, async (index) => {
    const cookie = oldCookies[index] ?? "";
    const response = await fetch(`${app.origin}/me`, { headers: { cookie } });
    await response.arrayBuffer();
    assert.equal(response.status, 200);
    const pairs = [cookie, ...response.headers.getSetCookie()].map((each) => each.split(";")[0]);
    const jar = new Map(pairs.map((pair = "") => [pair.split("=")[0], pair]));
    assert(jar.size > 1, "A session did not move");
    cookies.push([...jar.values()].filter((pair) => !pair.endsWith("=")).join("; "));
  });
  return cookies;
}

/** A warm-up is long enough for V8 to optimize the hot code. */
function roundOf(bench: Bench, { app, store }: Site, load: Parameters<typeof runWrk>[1]): Round {
  return ({ isWarmUp, flags = [] }) =>
    measure({ app: app.child.pid, ...store }, () =>
      runWrk(bench, { ...load, flags: [...flags, ...(isWarmUp ? ["-d4s"] : [])] }),
    );
}

/** Returns a round of requests for the page that reads the session. */
export function pagesOf(bench: Bench, site: Site, cookies: readonly string[]): Round {
  return roundOf(bench, site, { method: "GET", url: `${site.app.origin}/me`, cookies });
}

/** Returns a round of logins without a cookie. */
export function loginsOf(bench: Bench, site: SiteWithStore): Round {
  const url = `${site.app.origin}/login`;
  const logins = roundOf(bench, site, { method: "POST", url, cookies: [""] });
  return growing(logins, site.countSessions, "Logins left no session");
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
