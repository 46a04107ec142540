import { systemClock } from "../base/clock.js";
import { CookieLifetime } from "./cookie-lifetime.js";
import type { SessionValues } from "./session-data.js";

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
  readonly #id: string;
  readonly #operations: Operations;

  constructor(
    operations: Operations,
    { id, cookie }: Pick<SessionObject, "id" | "cookie">,
    values: SessionValues = {},
  ) {
    this.#id = id;
    this.#operations = operations;
    this.cookie = cookie;
    for (const [key, value] of Object.entries(values)) {
      if (!(key in this)) Reflect.set(this, key, value);
    }
  }

  get id(): string {
    return this.#id;
  }

  /** @public The application calls it. */
  save(done?: Done): this {
    this.#operations.save(this, done);
    return this;
  }

  /** @public The application calls it. */
  reload(done?: Done): this {
    this.#operations.reload(done);
    return this;
  }

  /** @public The application calls it. */
  regenerate(done?: Done): this {
    this.#operations.regenerate(done);
    return this;
  }

  /** @public The application calls it. */
  destroy(done?: Done): this {
    this.#operations.destroy(done);
    return this;
  }

  touch(): this {
    return this.resetMaxAge();
  }

  resetMaxAge(): this {
    this.cookie.maxAge = this.cookie.originalMaxAge;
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
