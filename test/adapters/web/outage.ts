import type { SessionClient } from "@coatcheck/client";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { connect } from "./site.ts";

/** An authority and its client on one manual clock. */
interface Outage {
  readonly clock: ManualClock;
  readonly sessions: SessionClient;
  /** Caches the token, fails the store, and lets the cache lease expire. */
  readonly begin: (token: string | undefined) => Promise<void>;
  readonly end: () => void;
}

export async function prepareOutage(): Promise<Outage> {
  const clock = new ManualClock();
  const authority = deployment.use(await startTestAuthority({ clock }));
  const sessions = connect(authority.address, clock);
  await sessions.ready();
  return {
    clock,
    sessions,
    async begin(token = "") {
      await warmCache(sessions, token);
      authority.startOutage();
      await clock.advance(4_000);
    },
    end: authority.endOutage,
  };
}
