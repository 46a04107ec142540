import { readFileSync } from "node:fs";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.js";
import type { AuthorityInstance } from "../deployment/authority-instance.js";

/*
 * Proofs that a fault has hit: without one a run is as green as if the fault had not been there.
 */

/** Tells if a process stands still. */
export function isStopped(pid: number): boolean {
  return /^\d+ \(.*\) T /.test(readFileSync(`/proc/${String(pid)}/stat`, "utf8"));
}

/** Returns a function that tells if links have hindered anything since now. */
export function hinders(links: readonly TcpProxy[]): () => boolean {
  const before = links.map(({ faultCount: hindered }) => hindered);
  return () => links.some(({ faultCount: hindered }, at) => hindered > (before[at] ?? 0));
}

/**
 * Returns a function that tells if Redis has lost revocations since now that a replica of the
 * authority knew of, as its metrics say.
 */
export async function loses(
  authorities: readonly AuthorityInstance[],
): Promise<() => Promise<boolean>> {
  async function count(): Promise<readonly number[]> {
    return await Promise.all(
      authorities.map(async (each) => await each.count("coatcheck_store_events_lost_total")),
    );
  }
  const before = await count();
  return async () => (await count()).some((lost, at) => lost > (before[at] ?? 0));
}
