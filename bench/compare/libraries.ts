import type { Bench } from "../runner/scenario.ts";
import { startAuthority, startRedis } from "../runner/servers.ts";
import { installLibraries } from "./apps.ts";

/** A session library in one configuration. */
export interface Library {
  readonly title: string;
  /** The name of its application, an `.mjs` file in this directory. */
  readonly app: string;
  /** Selects a configuration other than the application's default. */
  readonly variant?: string;
}

export const COATCHECK: Library = { title: "Coatcheck", app: "coatcheck" };

/** The other libraries that both comparisons run. */
export const SESSION_LIBRARIES: readonly Library[] = [
  { title: "better-auth with its cookie cache", app: "better-auth", variant: "cookie-cache" },
  { title: "better-auth", app: "better-auth" },
  { title: "express-session with connect-redis", app: "express-session" },
];

/** Starts Redis and an authority with default limits. Returns a lookup of each library's store URL. */
export async function startStores(bench: Bench): Promise<(library: Library) => string> {
  installLibraries();
  const redis = await startRedis(bench, { appendonly: "yes" });
  const limits = { store_wait_max: undefined, event_loop_delay_max: undefined };
  const { address } = await startAuthority(bench, redis, { limits });
  return (library) => (library === COATCHECK ? `grpc://${address}` : redis.url);
}
