import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { startProcess } from "../../test/kit/process/child.ts";
import type { Bench } from "../runner/scenario.ts";

interface WrkOptions {
  readonly method: "GET" | "POST";
  readonly url: string;
  /** The cookies that the requests use in turn. */
  readonly cookies: readonly string[];
  /** Returns the line "method path cookie" to send instead of the request with this index, if any. */
  readonly replace?: (cookie: string, index: number) => string | undefined;
  /** Additional wrk flags, which override the defaults. */
  readonly flags?: readonly string[];
}

export interface WrkResult {
  readonly count: number;
  readonly seconds: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/**
 * Sends requests over 50 connections for 2 s. Throws if any failed or had a status of 400 or above.
 */
export async function runWrk(
  bench: Bench,
  { method, url, cookies, replace, flags = [] }: WrkOptions,
): Promise<WrkResult> {
  const file = join(bench.folder, `cookies-${randomUUID()}.txt`);
  const { pathname } = new URL(url);
  const lines = cookies.map(
    (cookie, at) => replace?.(cookie, at) ?? `${method} ${pathname} ${cookie}`,
  );
  writeFileSync(file, `${lines.join("\n")}\n`);
  const load = ["-t1", "--timeout=30s", ...(bench.quick ? ["-c4", "-d1s"] : ["-c50", "-d2s"])];
  const wrk = startProcess("wrk", [...load, ...flags, "-s", "bench/load/wrk.lua", url, "--", file]);
  const { code } = await wrk.exited;
  assert(code !== 127, "This scenario needs wrk: apt install wrk, or brew install wrk");
  const [line] = await wrk.waitForLine(/^\{.*/);
  const result = JSON.parse(line) as WrkResult & { failed: number };
  assert(result.failed === 0, `${result.failed} of ${result.count} requests to ${url} failed`);
  return result;
}
