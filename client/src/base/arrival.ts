import type { Awaitable } from "./awaitable.ts";
import type { Instant } from "./instant.ts";
import type { Revision } from "./revision.ts";

/** What the client knew of the log when a request arrived. */
export interface Arrival {
  /** The log had reached these revisions. A partition is missing until the client has heard of it. */
  readonly position: readonly Revision[];
  readonly at: Instant;
  /** True if the position may be older than the staleness bound. */
  readonly isStale: boolean;
}

/** The part of a client that lets a web adapter have its logins checked (P-170). */
export interface Arrivals {
  /** Waits for a Sync if none has finished lately, as at the start or after the process was frozen. */
  arrive(): Awaitable<Arrival>;
  /** Sends a Sync if one may be sent, and waits for it for up to the deadline. */
  refresh(): Promise<void>;
  /** Returns the time since an arrival, in ms. */
  ageOf(arrival: Arrival): number;
}

/** The key, in a client and in its status, of a function that returns its `Arrivals`. */
export const ARRIVALS = Symbol("arrivals");

interface HasArrivals {
  readonly [ARRIVALS]?: () => Arrivals;
}

/** An application's wrapper hides its client, but passes its status on. A fake has no `Arrivals`. */
export function arrivalsOf(client: HasArrivals & { status?(): object }): Arrivals | undefined {
  return (client[ARRIVALS] ?? (client.status?.() as HasArrivals | undefined)?.[ARRIVALS])?.();
}
