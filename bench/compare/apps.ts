import assert from "node:assert/strict";

import type { Child } from "../../test/kit/process/child.js";
import { startBuilt } from "../runner/builds.js";
import type { Bench } from "../runner/scenario.js";
import { installRivals } from "./install.js";

/** One of the Express applications in `bench/compare`. */
export interface App {
  readonly child: Child;
  readonly origin: string;
}

/** Installs the libraries of `bench/compare`, unless they are there. Throws if they cannot be had. */
export function needRivals(): void {
  assert(installRivals(), "Cannot install the libraries of bench/compare");
}

/** Starts one with its store's address and its variant. It ends with the scenario. */
export async function startApp(bench: Bench, name: string, args: readonly string[]): Promise<App> {
  needRivals();
  const env = { NODE_ENV: "production" };
  const child = startBuilt(bench, `bench/compare/${name}.mjs`, { args, env });
  const [, port = ""] = await child.waitForLine(/^listens on (\d+)$/);
  return { child, origin: `http://127.0.0.1:${port}` };
}

/** Logs a new user in, and returns the cookie. */
export async function logIn({ origin }: App): Promise<string> {
  const { status, headers } = await fetch(`${origin}/login`, { method: "POST" });
  assert.equal(status, 204);
  return headers.getSetCookie()[0]?.split(";")[0] ?? "";
}

/** Asks for the page that only a logged-in user gets, and returns the status. */
export async function visit({ origin }: App, cookie: string): Promise<number> {
  const response = await fetch(`${origin}/me`, { headers: { cookie } });
  await response.arrayBuffer();
  return response.status;
}
