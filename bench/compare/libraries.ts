/** A library in one of its settings. */
export interface Contestant {
  readonly title: string;
  /** Its application, a file in this folder. */
  readonly app: string;
  /** The setting, as the application knows it. @default the one that its file begins with */
  readonly variant?: string;
}

export const COATCHECK: Contestant = { title: "Coatcheck", app: "coatcheck.mjs" };
const EXPRESS_SESSION: Contestant = {
  title: "express-session with connect-redis",
  app: "express-session.mjs",
};
const BETTER_AUTH: Contestant = { title: "better-auth", app: "better-auth.mjs" };
const COOKIE_CACHE: Contestant = {
  title: "better-auth with its cookie cache",
  app: "better-auth.mjs",
  variant: "cookie-cache",
};
const NODE_REDIS: Contestant = { title: "node-redis cache", app: "node-redis.mjs" };

/** Those whose line to the store falls silent. */
export const SILENCED: readonly Contestant[] = [
  COATCHECK,
  NODE_REDIS,
  { title: "node-redis cache, `ttl` of 3 s", app: "node-redis.mjs", variant: "ttl" },
  { title: "node-redis cache, pings every second", app: "node-redis.mjs", variant: "pings" },
  COOKIE_CACHE,
  BETTER_AUTH,
  EXPRESS_SESSION,
];

/** Those whose users log out while slow requests are in flight. */
export const RACERS: readonly Contestant[] = [
  COATCHECK,
  { ...NODE_REDIS, title: "node-redis cache, written with `SET EX`" },
  { title: "node-redis cache, written with `SET EX XX`", app: "node-redis.mjs", variant: "set-xx" },
  COOKIE_CACHE,
  BETTER_AUTH,
  EXPRESS_SESSION,
  {
    title: "the same, if slow requests only read",
    app: "express-session.mjs",
    variant: "reads-only",
  },
];
