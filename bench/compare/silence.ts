import { setTimeout as sleep } from "node:timers/promises";

import { startTcpProxy } from "../../test/kit/network/tcp-proxy.js";
import { AppProcess, type Cookies } from "./app-process.js";
import type { Contestant } from "./libraries.js";

/*
 * A line to the store that falls silent: nothing arrives any more, and nobody is told. A firewall
 * that forgot a connection does that, and so does a host that lost its power. The user logs out
 * through another process of the application.
 */

const PAUSE_MS = 50;

/** The answers of a process that was cut off, after the logout. */
export interface Silence {
  /** The time for which it went on accepting the session; undefined if it never did. */
  readonly acceptedMs: number | undefined;
  /** True if it still did when the watch ended. */
  readonly isAccepted: boolean;
  /** The status of each later answer, undefined for none, and how often it came. */
  readonly afterwards: ReadonlyMap<number | undefined, number>;
}

/** Cuts one of two processes off, logs out at the other, and watches the first for so long. */
export async function watchSilence(
  contestant: Contestant,
  storeUrl: string,
  watchMs: number,
): Promise<Silence> {
  const store = new URL(storeUrl);
  const line = await startTcpProxy({ targetPort: Number(store.port) });
  store.port = String(line.port);
  const apps = await Promise.all([
    AppProcess.start(contestant, storeUrl),
    AppProcess.start(contestant, store.href),
  ]);
  const [connected, cutOff] = apps;
  try {
    const cookies = await connected.login();
    // The second answer comes from the cache, where there is one.
    for (const visit of [1, 2]) {
      if (!(await cutOff.accepts(cookies))) {
        throw new Error(`${contestant.title} rejected request ${visit} of a logged-in user`);
      }
    }
    line.blackhole();
    await connected.logout(cookies);
    return await watch(cutOff, cookies, watchMs);
  } finally {
    await Promise.all(
      apps.map(async (app) => {
        await app.stop();
      }),
    );
    await line.close();
  }
}

async function watch(app: AppProcess, cookies: Cookies, watchMs: number): Promise<Silence> {
  const loggedOutAtMs = performance.now();
  const afterwards = new Map<number | undefined, number>();
  let acceptedMs: number | undefined;
  let status: number | undefined;
  for (let sinceMs = 0; sinceMs < watchMs; sinceMs = performance.now() - loggedOutAtMs) {
    status = await app.visit(cookies);
    if (status === 200) {
      // Counted until it was asked, so that a busy machine makes no time longer.
      acceptedMs = sinceMs;
      afterwards.clear();
    } else {
      afterwards.set(status, (afterwards.get(status) ?? 0) + 1);
    }
    await sleep(PAUSE_MS);
  }
  return { acceptedMs, isAccepted: status === 200, afterwards };
}
