import { setTimeout as sleep } from "node:timers/promises";

import { AppProcess } from "../../compare/app-process.js";
import type { Contestant } from "../../compare/libraries.js";

/*
 * A user logs out while pages of theirs are still being made, by another process of the
 * application. Each of those began with a session that was there, and may write it when it ends.
 */

const AT_ONCE = 50;
const SLOW_PAGES = 4;
/** The greatest time that a slow page takes, and after which the user logs out, in ms. */
const SPREAD_MS = 100;
/** The time after the answer to the logout at which the session is looked for, in ms. */
const LOOK_AFTER_MS = 1_000;

/** The outcome of all races of a contestant. */
export interface Races {
  readonly races: number;
  /** Those in which a slow page was still in flight when the logout was answered. */
  readonly overlapped: number;
  /** Those whose session was accepted a second after the logout. */
  readonly alive: number;
}

/** Runs that many races. */
export async function runRaces(
  contestant: Contestant,
  storeUrl: string,
  races: number,
): Promise<Races> {
  const apps = await Promise.all([
    AppProcess.start(contestant, storeUrl),
    AppProcess.start(contestant, storeUrl),
  ]);
  const sums = { races, overlapped: 0, alive: 0 };
  let begun = 0;
  async function runLane(): Promise<void> {
    while (begun < races) {
      begun += 1;
      const { overlapped, alive } = await race(apps);
      sums.overlapped += Number(overlapped);
      sums.alive += Number(alive);
    }
  }
  try {
    await Promise.all(Array.from({ length: Math.min(AT_ONCE, races) }, runLane));
  } finally {
    await Promise.all(
      apps.map(async (app) => {
        await app.stop();
      }),
    );
  }
  return sums;
}

async function race(
  apps: readonly [AppProcess, AppProcess],
): Promise<{ overlapped: boolean; alive: boolean }> {
  const [first, second] = apps;
  const cookies = await first.login();
  if (!(await second.accepts(cookies))) throw new Error("A session was refused before its logout");

  let inFlight = SLOW_PAGES;
  const pages = Array.from({ length: SLOW_PAGES }, async () => {
    // On a busy machine one may fail; it has then written nothing, or all it wanted to.
    await second.visitSlowPage(cookies, Math.random() * SPREAD_MS).catch(() => undefined);
    inFlight -= 1;
  });
  await sleep(Math.random() * SPREAD_MS);
  await first.logout(cookies);
  const overlapped = inFlight > 0;
  await Promise.all([...pages, sleep(LOOK_AFTER_MS)]);

  const answers = await Promise.all(apps.map(async (app) => await app.accepts(cookies)));
  return { overlapped, alive: answers.includes(true) };
}
