import { SessionAuthorityError } from "../base/errors.ts";
import type { Session } from "../base/session.ts";
import type { UpdatedSession } from "../mutations/mutation-results.ts";
import type { TenantSessions } from "../session-client.ts";
import { type Changes, difference, keysOf, withChanges } from "./attribute-changes.ts";
import { SessionRefusal } from "./refusal.ts";
import { orUnavailable } from "./visit-state.ts";

/** The most attempts of one write. Each conflict takes a further `updateSubject`. */
const ATTEMPTS_MAX = 8;

type Values = ReadonlyMap<string, string>;

const NO_VALUES: Values = new Map();
const NO_KEYS: ReadonlySet<string> = new Set();

/** The session to write, and what is needed to read it again. */
export interface BaselineSource {
  readonly session: Session;
  readonly sessions: TenantSessions;
  /** Returns the application's data in a session. */
  readonly valuesOf: (session: Session) => Values;
  /** Called after a write that left out a change. If it throws, the write rejects. */
  readonly onDropped: () => void;
}

/**
 * The version of a session from which the application's data came. If `updateSubject` has changed the
 * session since, each key that has changed keeps its stored value in all writes of that data
 * (P-142).
 */
export class Baseline {
  #sessionId = "";
  #version = 0;
  /** The stored data at that version, with the changes that were written since. */
  #values = NO_VALUES;
  /** The keys that must not be written. */
  #kept = NO_KEYS;
  /** The keys that the application has also read with another value, since it last wrote them. */
  #reread = NO_KEYS;

  get kept(): ReadonlySet<string> {
    return this.#kept;
  }

  /** Declares that the application has this data of a session. */
  start({ sessionId, version }: Pick<Session, "sessionId" | "version">, values: Values): this {
    this.#sessionId = sessionId;
    this.#version = version;
    this.#values = values;
    this.#kept = this.#reread = NO_KEYS;
    return this;
  }

  /** Excludes these keys from all further writes. */
  keep(keys: ReadonlySet<string>): void {
    this.#kept = this.#kept.union(keys);
  }

  /**
   * Declares that the application also has the data of another version. Otherwise a demotion that
   * restores a key's first value would look like no change.
   */
  recordRead(values: Values): void {
    this.#reread = this.#reread.union(keysOf(difference(this.#values, values)));
  }

  /** Writes the changes that are allowed. `write` must pass `baseVersion` on to the authority. */
  update(
    changes: Changes,
    source: BaselineSource,
    write: (changes: Changes & { readonly baseVersion: number }) => Promise<UpdatedSession>,
  ): Promise<UpdatedSession> {
    return this.#retry(source, async (kept) => {
      const allowed =
        kept.size === 0
          ? changes
          : {
              set: new Map([...changes.set].filter(([key]) => !kept.has(key))),
              remove: changes.remove.filter((key) => !kept.has(key)),
            };
      const result = await write({ baseVersion: this.#version, ...allowed });
      this.#values = withChanges(this.#values, allowed);
      this.#reread = this.#reread.difference(keysOf(allowed));
      if (kept.size > 0 && this.#drops(changes, source.valuesOf(result.session)))
        source.onDropped();
      return result;
    });
  }

  /** Creates the session's successor from the application's data, and continues with that session. */
  async succeed(
    values: Values,
    source: BaselineSource,
    create: (values: Values, baseVersion: number) => Promise<Session>,
  ): Promise<void> {
    await this.#retry(source, async (kept) => {
      const merged = new Map([...values].filter(([key]) => !kept.has(key)));
      for (const [key, text] of this.#values) if (kept.has(key)) merged.set(key, text);
      // The response to a retry can show a later version.
      const { sessionId } = await create(merged, this.#version);
      this.start({ sessionId, version: 1 }, merged).#kept = kept;
      if (kept.size > 0 && this.#drops(difference(merged, values), merged)) source.onDropped();
    });
  }

  /** True if the changes would give a kept key another value than the stored one. */
  #drops(changes: Changes, stored: Values): boolean {
    const keys = [...this.#kept.intersection(keysOf(changes))];
    return keys.some((key) => changes.set.get(key) !== stored.get(key));
  }

  async #retry<Result>(
    { session, sessions, valuesOf }: BaselineSource,
    write: (kept: ReadonlySet<string>) => Promise<Result>,
  ): Promise<Result> {
    // A handler may have started the session itself, through `req.coatcheck`.
    if (session.sessionId !== this.#sessionId) this.start(session, valuesOf(session));
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await write(this.#kept);
      } catch (cause) {
        if (!(cause instanceof SessionAuthorityError && cause.metadata.has("base_version")))
          throw cause;
        if (attempt === ATTEMPTS_MAX) throw new SessionRefusal("unavailable", { cause });
      }
      const latest = await orUnavailable(sessions.get(session.sessionId));
      const values = valuesOf(latest);
      this.recordRead(values);
      this.keep(this.#reread);
      [this.#version, this.#values] = [latest.version, values];
    }
  }
}
