import { SessionAuthorityError } from "../base/errors.ts";
import type { Session } from "../base/session.ts";
import type { TenantSessions } from "../session-client.ts";
import { SessionRefusal } from "../web/refusal.ts";
import type { Reporter } from "../web/reporter.ts";
import { orUnavailable } from "../web/visit-state.ts";
import {
  type Changes,
  difference,
  type SubjectOption,
  textsOf,
  withChanges,
} from "./session-data.ts";

/** The most attempts of one write. Each conflict takes a further `updateSubject`. */
const ATTEMPTS_MAX = 8;

type Values = ReadonlyMap<string, string>;

const NO_VALUES: Values = new Map();
const NO_KEYS: ReadonlySet<string> = new Set();

/** The session to write, and what is needed to read it again. */
interface Source {
  readonly session: Session;
  readonly sessions: TenantSessions;
  readonly options: SubjectOption;
  readonly reporter: Reporter;
}

/**
 * The version of a session from which the application's data came. If `updateSubject` has changed the
 * session since, each key that has changed keeps its stored value in all writes of that data.
 */
export class Baseline {
  #sessionId = "";
  #version = 0;
  /** The stored data at that version, with the changes that were written since. */
  #values = NO_VALUES;
  /** The keys that must not be written. */
  #kept = NO_KEYS;

  /** Declares that the application has this data of a session. */
  start({ sessionId, version }: Pick<Session, "sessionId" | "version">, values: Values): this {
    this.#sessionId = sessionId;
    this.#version = version;
    this.#values = values;
    this.#kept = NO_KEYS;
    return this;
  }

  /** Writes the changes that are allowed. `write` must pass `baseVersion` on to the authority. */
  update<Result>(
    changes: Changes,
    source: Source,
    write: (changes: Changes & { readonly baseVersion: number }) => Promise<Result>,
  ): Promise<Result> {
    return this.#retry(source, async (kept) => {
      const allowed =
        kept.size === 0
          ? changes
          : {
              set: new Map([...changes.set].filter(([key]) => !kept.has(key))),
              remove: changes.remove.filter((key) => !kept.has(key)),
            };
      const result = await write({ baseVersion: this.#version, ...allowed });
      if (kept.size > 0) this.#warnIfDropped(source, changes);
      this.#values = withChanges(this.#values, allowed);
      return result;
    });
  }

  /** Creates the session's successor from the application's data, and continues with that session. */
  async succeed(
    values: Values,
    source: Source,
    create: (values: Values, baseVersion: number) => Promise<Session>,
  ): Promise<void> {
    await this.#retry(source, async (kept) => {
      const merged = new Map([...values].filter(([key]) => !kept.has(key)));
      for (const [key, text] of this.#values) if (kept.has(key)) merged.set(key, text);
      // The response to a retry can show a later version.
      const { sessionId } = await create(merged, this.#version);
      this.start({ sessionId, version: 1 }, merged).#kept = kept;
      if (kept.size > 0) this.#warnIfDropped(source, difference(merged, values));
    });
  }

  /** The warning names no key, because some applications use secrets as keys. */
  #warnIfDropped({ reporter }: Source, { set, remove }: Changes): void {
    const keys = [...this.#kept].filter((key) => set.has(key) || remove.includes(key));
    if (keys.every((key) => set.get(key) === this.#values.get(key))) return;
    reporter.warnOnce(
      "a session value was not saved, because it was read before an updateSubject",
      "to write that key, first call req.session.reload(), or the store's get",
    );
  }

  async #retry<Result>(
    { session, sessions, options }: Source,
    write: (kept: ReadonlySet<string>) => Promise<Result>,
  ): Promise<Result> {
    // A handler may have started the session itself, through `req.coatcheck`.
    if (session.sessionId !== this.#sessionId) this.start(session, textsOf(session, options));
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await write(this.#kept);
      } catch (cause) {
        if (!(cause instanceof SessionAuthorityError && cause.metadata.has("base_version")))
          throw cause;
        if (attempt === ATTEMPTS_MAX) throw new SessionRefusal("unavailable", { cause });
      }
      const latest = await orUnavailable(sessions.get(session.sessionId));
      const values = textsOf(latest, options);
      const { set, remove } = difference(this.#values, values);
      this.#kept = new Set([...this.#kept, ...set.keys(), ...remove]);
      [this.#version, this.#values] = [latest.version, values];
    }
  }
}
