import { inspect } from "node:util";

import { systemClock } from "../base/clock.ts";
import { CookieLifetime } from "./cookie-lifetime.ts";
import { RequestValues, SharedValues } from "./request-values.ts";
import { type Draft, encodeValues, toDraft } from "./session-data.ts";

const NO_VALUES = new SharedValues(new Map());

/** The callback of a session's method. */
export type Done = (error?: unknown) => void;

/**
 * Reports a success outside the current promise chain, which would swallow an exception. As with
 * connect-redis, a callback that throws is called again with its exception. Otherwise a Passport
 * `logout` beside a `destroy` would end the process.
 */
export function callBack<Values extends unknown[]>(
  done: Done & ((...values: Values) => void),
  ...values: Values
): void {
  process.nextTick(() => {
    try {
      done(...values);
    } catch (error) {
      done(error);
    }
  });
}

/** The operations behind a session's methods. */
export interface Operations {
  save(session: SessionObject, done?: Done): void;
  reload(done?: Done): void;
  regenerate(done?: Done): void;
  destroy(done?: Done): void;
}

/** `req.session`. Only `cookie` and the application's data are enumerable. */
export class SessionObject {
  cookie: CookieLifetime;
  /** The first `cookie`, which a handler may have deleted or replaced with a copy. */
  readonly #cookie: CookieLifetime;
  readonly #id: string;
  readonly #operations: Operations;
  readonly #values: RequestValues;

  constructor(
    operations: Operations,
    { id, cookie }: Pick<SessionObject, "id" | "cookie">,
    values = NO_VALUES,
  ) {
    this.#id = id;
    this.#operations = operations;
    this.cookie = this.#cookie = cookie;
    this.#values = new RequestValues(this, values);
  }

  /** Prepares stored data for sessions. It omits keys such as `save` that would hide a member. */
  static share(texts: Map<string, string>): SharedValues {
    for (const key of texts.keys()) if (key in SessionObject.prototype) texts.delete(key);
    return new SharedValues(texts);
  }

  /** Takes a snapshot. It is static, because a further method would reserve another key. */
  static draftOf(session: SessionObject): Draft {
    const id: unknown = session.id;
    if (typeof id !== "string")
      throw new TypeError("Cannot save a copy of req.session. Assign its keys to req.session");
    // An application may have wrapped the session in a proxy, which has no private fields.
    const values = #values in session ? session.#values.encode() : encodeValues(session);
    return toDraft({ cookie: SessionObject.cookieOf(session) }, id, values);
  }

  /** Returns the cookie. As in express-session, a plain copy has its `originalMaxAge`, or has expired. */
  static cookieOf(session: SessionObject): CookieLifetime {
    const assigned = session.cookie as
      | CookieLifetime
      | Partial<Record<"originalMaxAge" | "expires", unknown>>
      | undefined;
    if (assigned instanceof CookieLifetime) return assigned;
    const cookie = #cookie in session ? session.#cookie : new CookieLifetime(systemClock, {}, null);
    if (!assigned) return cookie;
    cookie.expires = assigned.expires;
    if ((cookie.maxAge ?? 1) > 0) cookie.maxAge = Number(assigned.originalMaxAge ?? Number.NaN);
    return cookie;
  }

  /** Makes `console.log` show values instead of getters. */
  [inspect.custom](): this {
    if (#values in this) this.#values.decodeAll();
    return this;
  }

  /** As in express-session, lodash's clone of a session has no id. */
  get id(): string {
    return #id in this ? this.#id : (undefined as never);
  }

  save(done?: Done): this {
    this.#operations.save(this, done);
    return this;
  }

  reload(done?: Done): this {
    this.#operations.reload(done);
    return this;
  }

  regenerate(done?: Done): this {
    this.#operations.regenerate(done);
    return this;
  }

  destroy(done?: Done): this {
    this.#operations.destroy(done);
    return this;
  }

  touch(): this {
    return this.resetMaxAge();
  }

  resetMaxAge(): this {
    const cookie = SessionObject.cookieOf(this);
    cookie.maxAge = cookie.originalMaxAge;
    return this;
  }
}

/** Returns an empty session whose methods all fail with `error`. */
export function unavailableSession(error: unknown): SessionObject {
  function fail(...input: unknown[]): void {
    const done = input.at(-1);
    if (typeof done === "function") process.nextTick(done, error);
  }
  const operations = { save: fail, reload: fail, regenerate: fail, destroy: fail };
  return new SessionObject(operations, {
    id: "",
    cookie: new CookieLifetime(systemClock, {}, null),
  });
}
