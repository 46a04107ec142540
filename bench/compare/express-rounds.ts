import assert from "node:assert/strict";

import { eventually } from "../../test/kit/time/eventually.ts";
import { hasDefaultTimeouts, type Setup, startSetup } from "../load/setup.ts";
import { runWrk, type WrkResult } from "../load/wrk.ts";
import { runConcurrently } from "../runner/concurrency.ts";
import type { Processes } from "../runner/cpu.ts";
import { measure, type Throughput } from "../runner/rounds.ts";
import type { Bench } from "../runner/scenario.ts";
import { APPEND_ONLY, type BenchRedis, startRedis } from "../runner/servers.ts";
import { type App, logIn, startApp, visit } from "./apps.ts";

/** The applications whose store is an authority. */
const COATCHECK_APPS = ["express-adapter", "replacement", "sdk-calls"];

const LOST_LOGINS = "Logins left no session";
const LOST_CHANGES = "Changes were not saved";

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

interface SiteOptions {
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
  options: SiteOptions = {},
): Promise<SiteWithStore> {
  const redis = options.redis ?? (await startRedis(bench, APPEND_ONLY));
  const setup = COATCHECK_APPS.includes(name)
    ? await startSetup(bench, { name: `authority-of-${name}` })
    : undefined;
  const env = setup ? sdkEnvironment(bench, setup) : {};
  const app = await startApp(bench, name, { args: [redis.url], env });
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
  return growing(logins, { count: site.countSessions, message: LOST_LOGINS });
}

/** Returns a round of requests for the page that counts its views in the session. */
export function viewsOf(bench: Bench, site: Site, cookies: readonly string[]): Round {
  const views = roundOf(bench, site, { method: "POST", url: `${site.app.origin}/view`, cookies });
  return growing(views, { count: () => countViews(site, cookies), message: LOST_CHANGES });
}

/** Returns a round of reads, with so many evenly spaced changes and logins in every 100 requests. */
export async function mixOf(
  bench: Bench,
  site: SiteWithStore,
  { changes, logins = 0 }: { readonly changes: number; readonly logins?: number },
): Promise<Round> {
  const users = await logUsersIn(bench, site);
  // Each pass is shifted by one user, so that other users make its changes.
  const passes = Array.from({ length: 10 }, (_none, at) => [
    ...users.slice(at),
    ...users.slice(0, at),
  ]);
  const writes = changes + logins;
  function replace(cookie: string, index: number): string | undefined {
    if ((index * writes) % 100 >= writes) return undefined;
    return (index % 100) * writes < logins * 100 ? "POST /login " : `POST /view ${cookie}`;
  }
  const url = `${site.app.origin}/me`;
  const mix = roundOf(bench, site, { method: "GET", url, cookies: passes.flat(), replace });
  return growing(
    growing(mix, { count: site.countSessions, percent: logins, message: LOST_LOGINS }),
    { count: () => countViews(site, users), percent: changes, message: LOST_CHANGES },
  );
}

async function countViews({ app }: Site, cookies: readonly string[]): Promise<number> {
  let views = 0;
  await runConcurrently({ count: cookies.length, width: 16 }, async (index) => {
    const response = await fetch(`${app.origin}/views`, {
      headers: { cookie: cookies[index] ?? "" },
    });
    const ownViews = Number(await response.text());
    views += ownViews;
  });
  return views;
}

interface Growth {
  readonly count: () => Promise<number>;
  /** The share of the requests that must raise the count. */
  readonly percent?: number;
  readonly message: string;
}

/** Makes a round fail unless `count` grows with its requests. */
function growing(round: Round, { count, percent = 100, message }: Growth): Round {
  return async (options) => {
    const before = await count();
    const result = await round(options);
    // A mix has its shares only in whole hundreds, and its last writes may still be in progress.
    const expected = percent === 100 ? result.count : Math.floor(result.count / 100) * percent;
    await eventually(async () => {
      assert((await count()) - before >= expected, message);
      return true;
    });
    return result;
  };
}
