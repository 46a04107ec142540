import { readFileSync } from "node:fs";

import type { TcpProxy } from "../../../kit/network/tcp-proxy.ts";
import type { AuthorityInstance } from "../deployment/authority-instance.ts";

/*
 * Checks that a fault took effect. Without them, a fault that does nothing would pass.
 */

export function isStopped(pid: number): boolean {
  return /^\d+ \(.*\) T /.test(readFileSync(`/proc/${String(pid)}/stat`, "utf8"));
}

/** Returns a function that reports whether the proxies have disturbed traffic since this call. */
export function trackProxyFaults(links: readonly TcpProxy[]): () => boolean {
  const before = links.map(({ faultCount }) => faultCount);
  return () => links.some(({ faultCount }, index) => faultCount > (before[index] ?? 0));
}

/**
 * Returns a function that reports whether an authority instance has detected lost revocations since
 * this call.
 */
export async function trackLostEvents(
  authorities: readonly AuthorityInstance[],
): Promise<() => Promise<boolean>> {
  async function count(): Promise<readonly number[]> {
    return await Promise.all(
      authorities.map(async (each) => await each.count("coatcheck_store_events_lost_total")),
    );
  }
  const before = await count();
  return async () => (await count()).some((lost, index) => lost > (before[index] ?? 0));
}
