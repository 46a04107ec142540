import type { Revision } from "../base/revision.ts";
import {
  type GroupRevocation,
  MARK_REVOCATIONS,
  PROCESS_REVOCATIONS,
  type RecentRevocations,
} from "../mutations/recent-revocations.ts";
import type { Done } from "./session-object.ts";

/** The authority's limit for `own_revocations`. */
const OWN_MAX = 100;

/**
 * Returns a function that tells whether Passport's `req.login` is now calling `regenerate` with this
 * callback. The first sign survives a minifier, and the second a wrapper around the callback. A stack
 * trace is expensive, so it is captured only with Passport, and formatted only on demand.
 */
export function passportCheck(request: object, done: Done | undefined): () => boolean {
  if (String(done).includes("._serializeUser(")) return () => true;
  const trace = "logIn" in request ? new Error() : undefined;
  return () => String(trace?.stack).includes("at SessionManager.logIn ");
}

/**
 * Collects the group revocations that a handler may have made itself after `regenerate`, which must
 * not refuse its new session. A client does not know its caller, short of an `AsyncLocalStorage` that
 * would slow every request. So all of the client's calls count while the handler has control.
 */
export class OwnRevocations {
  readonly #client: { [MARK_REVOCATIONS]?: RecentRevocations["mark"] };
  readonly #calls: GroupRevocation[] = [];
  /** Set from a logout or a `regenerate` until the next login. */
  #sinceEnd: (() => GroupRevocation[]) | undefined;

  constructor(client: object) {
    this.#client = client;
  }

  /** Call this after a `regenerate` or logout. `req.login` saves before its handler continues. */
  afterEnd(isLogin = () => false): void {
    this.#endInterval();
    // An application's wrapper hides its client, which may be any of the process.
    const since = this.#client[MARK_REVOCATIONS]?.() ?? PROCESS_REVOCATIONS.mark();
    this.#sinceEnd = () => since().filter(() => !isLogin());
  }

  /** Runs the application's code. A call that it starts synchronously is certainly its own. */
  run<Result>(code: () => Result): Result {
    const since = PROCESS_REVOCATIONS.mark();
    const result = code();
    this.#calls.push(...since());
    return result;
  }

  /** Waits for the calls that can concern a subject, and returns their revisions in its partition. */
  async revisionsFor(subject: string, partition: number | undefined): Promise<Revision[]> {
    this.#endInterval();
    const calls = this.#calls.filter((call) => (call.subject ?? subject) === subject);
    const all = await Promise.all(calls.slice(-OWN_MAX).map(({ revisions }) => revisions));
    return all.flatMap((each) => each.find((revision) => revision?.partition === partition) ?? []);
  }

  #endInterval(): void {
    this.#calls.push(...(this.#sinceEnd?.() ?? []));
    this.#sinceEnd = undefined;
  }
}
