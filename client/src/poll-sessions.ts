import { sleep, systemClock } from "./base/clock.ts";
import type { Session } from "./base/session.ts";
import type { SessionPage } from "./mutations/mutation-results.ts";

const PAGES_MAX = 10;

/** Yields the listed sessions after each pause, to find one that another request is creating. */
export async function* pollSessions(
  pausesMs: readonly number[],
  list: (pageToken: string) => Promise<SessionPage>,
): AsyncGenerator<Session, void> {
  for (const pauseMs of pausesMs) {
    // The other request's network calls take real time, even under a test's clock.
    if (pauseMs > 0) await sleep(systemClock, pauseMs, "keeps-alive");
    let pageToken = "";
    for (let page = 0; page < PAGES_MAX && (page === 0 || pageToken !== ""); page += 1) {
      const listed = await list(pageToken);
      yield* listed.sessions;
      pageToken = listed.nextPageToken ?? "";
    }
  }
}
