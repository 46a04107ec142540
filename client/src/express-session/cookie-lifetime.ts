import { type Clock, systemClock } from "../base/clock.ts";
import type { Baseline } from "../web/baseline.ts";

export function msUntil(expires: Date, clock: Clock): number {
  return expires.getTime() - clock.wallMs();
}

/** Returns the expiry of a cookie with this lifetime. */
export function dateAfter(maxAge: number, clock: Clock): Date {
  return new Date(clock.wallMs() + maxAge);
}

/**
 * `req.session.cookie`. A handler can change the lifetime, and only read the other attributes.
 * lodash's clones keep this prototype but no private field, so no method may depend on one.
 */
export class CookieLifetime {
  /** The lifetime that `touch` restores, in ms, or null if the cookie ends with the browser. */
  originalMaxAge: number | null = null;
  /** The expiry, under the name that it has in express-session. */
  _expires: Date | null = null;
  readonly #clock: Clock;
  #baseline: Baseline | undefined;
  #isRestarted = false;

  constructor(clock: Clock, attributes: object, maxAge: number | null) {
    this.#clock = clock;
    Object.assign(this, attributes);
    this.maxAge = maxAge;
    this.#isRestarted = false;
  }

  /** True if `touch` or an assignment has restarted the lifetime since the last call. */
  static takeRestart(cookie: unknown): boolean {
    if (!(cookie instanceof CookieLifetime && #isRestarted in cookie)) return false;
    const isRestarted = cookie.#isRestarted;
    cookie.#isRestarted = false;
    return isRestarted;
  }

  /** Records the origin of a session's data in its cookie, which every shallow copy shares. */
  static link(cookie: CookieLifetime, baseline: Baseline): void {
    cookie.#baseline = baseline;
  }

  static baselineOf(cookie: unknown): Baseline | undefined {
    return cookie instanceof CookieLifetime && #baseline in cookie ? cookie.#baseline : undefined;
  }

  get expires(): Date | null {
    return this._expires;
  }

  /** A JSON copy holds the date as a string. Without a valid date, the cookie ends with the browser. */
  set expires(date: unknown) {
    this.maxAge = typeof date === "string" ? new Date(date) : date;
  }

  get maxAge(): number | null {
    return this._expires === null ? null : msUntil(this._expires, CookieLifetime.#clockOf(this));
  }

  set maxAge(input: unknown) {
    const clock = CookieLifetime.#clockOf(this);
    const ms = input instanceof Date ? msUntil(input, clock) : input;
    if (typeof ms !== "number" && Boolean(ms)) {
      throw new TypeError("maxAge must be a number or Date");
    }
    this.originalMaxAge = typeof ms === "number" && Number.isFinite(ms) ? ms : null;
    this._expires = this.originalMaxAge === null ? null : dateAfter(this.originalMaxAge, clock);
    if (#isRestarted in this) this.#isRestarted = true;
  }

  /** `JSON.stringify` calls it. */
  toJSON(): object {
    const { _expires: expires, ...attributes } = Object.fromEntries<unknown>(Object.entries(this));
    return { ...attributes, expires };
  }

  static #clockOf(cookie: object): Clock {
    return #clock in cookie ? cookie.#clock : systemClock;
  }
}
