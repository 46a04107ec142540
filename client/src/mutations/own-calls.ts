import { AsyncLocalStorage } from "node:async_hooks";

import type { Revision } from "../base/revision.ts";

/** The authority's limit on the revisions with which a login names its own calls. */
const OWN_CALLS_MAX = 100;

/** The most calls that one request remembers. */
const REMEMBERED_MAX = 1_000;

/** The most ended sessions that one request remembers. */
const ENDED_MAX = 16;

/** A call that revokes or changes a subject's sessions, or a tenant's if it has no `subject`. */
interface GroupCall {
  readonly subject?: string;
  /** Its positions in the log. There are none if the call fails. */
  readonly revisions: Promise<readonly Revision[]>;
}

const CURRENT = new AsyncLocalStorage<OwnCalls | undefined>();

/**
 * The calls that a request's handler has made through any client, which must not refuse its login
 * (P-171) or end the session that it creates (P-177). Every timer and socket that the handler
 * creates retains this object, so it must not refer to the request.
 */
export class OwnCalls {
  /** The lineage of the session with which the request arrived, under the express-session replacement. */
  lineage: string | undefined;
  #calls: GroupCall[] | undefined;
  #endedIds: string[] | undefined;

  /** The calls of the request whose handler is running, if there is one. */
  static get current(): OwnCalls | undefined {
    return CURRENT.getStore();
  }

  /** Adds a call to the request whose handler is running, if there is one. */
  static record(call: GroupCall): void {
    const own = CURRENT.getStore();
    if (own === undefined) return;
    own.#calls ??= [];
    if (own.#calls.push(call) > REMEMBERED_MAX) own.#calls.shift();
  }

  /** Notes a session that this request replaces or logs out, and may continue with a login. */
  recordEnd(sessionId: string): void {
    this.#endedIds ??= [];
    if (this.#endedIds.length < ENDED_MAX) this.#endedIds.push(sessionId);
  }

  /**
   * Returns the session at which a revocation of `sessionId` must stop. A chain of successors that
   * began before this request enters it through the first session that it has ended.
   */
  predecessorFor(sessionId: string): string | undefined {
    return this.#endedIds?.includes(sessionId) === true ? sessionId : this.#endedIds?.[0];
  }

  /** Runs the handler's code. The calls of all that it starts belong to this request. */
  run<Args extends unknown[], Result>(code: (...args: Args) => Result, ...args: Args): Result {
    return CURRENT.run(this, code, ...args);
  }

  /** Like `run`, for the rest of the calling function, if that is the handler. */
  enter(): void {
    if (CURRENT.getStore() !== this) CURRENT.enterWith(this);
  }

  /** Waits for the calls that can concern a subject, and returns their latest revisions. */
  async revisionsFor(subject: string): Promise<Revision[]> {
    const calls = this.#calls?.filter((call) => (call.subject ?? subject) === subject) ?? [];
    const all = await Promise.all(calls.map(({ revisions }) => revisions));
    return all.flat().slice(-OWN_CALLS_MAX);
  }
}
