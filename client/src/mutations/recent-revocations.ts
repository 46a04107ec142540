import { BoundedMap } from "../base/bounded-map.ts";
import type { Revision } from "../base/revision.ts";

const RECENT_MAX = 1_000;

/** A revocation of a subject's sessions, or of a tenant's if it has no `subject`. */
export interface GroupRevocation {
  readonly subject?: string;
  /** Its positions in the log. There are none if the call fails. */
  readonly revisions: Promise<readonly (Revision | undefined)[]>;
}

/** The latest group revocations that one client has started. */
export class RecentRevocations {
  readonly #calls = new BoundedMap<number, GroupRevocation>(RECENT_MAX, () => undefined);
  #count = 0;

  add(call: GroupRevocation): void {
    this.#calls.set(this.#count++, { ...call, revisions: call.revisions.catch(() => []) });
    if (this !== PROCESS_REVOCATIONS) PROCESS_REVOCATIONS.add(call);
  }

  /** Returns a function that lists the calls started since now. */
  mark(): () => GroupRevocation[] {
    const start = this.#count;
    return () =>
      Array.from({ length: Math.min(this.#count - start, RECENT_MAX) }).flatMap(
        (_, index, { length }) => this.#calls.get(this.#count - length + index) ?? [],
      );
  }
}

/** The calls of all clients. */
export const PROCESS_REVOCATIONS: RecentRevocations = new RecentRevocations();

/** The key of the client's method that calls `mark`. An application's fake of the client has none. */
export const MARK_REVOCATIONS = Symbol("mark the client's group revocations");
