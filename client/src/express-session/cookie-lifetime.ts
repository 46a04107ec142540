import type { Clock } from "../base/clock.js";

export function msUntil(expires: Date, clock: Clock): number {
  return expires.getTime() - clock.wallMs();
}

/** Returns the expiry of a cookie with this lifetime. */
export function dateAfter(maxAge: number, clock: Clock): Date {
  return new Date(clock.wallMs() + maxAge);
}

/** `req.session.cookie`. A handler can change the lifetime, and only read the other attributes. */
export class CookieLifetime {
  /** The lifetime that `touch` restores, in ms, or null if the cookie ends with the browser. */
  originalMaxAge: number | null = null;
  readonly #clock: Clock;
  #expires: Date | null = null;

  constructor(clock: Clock, attributes: object, maxAge: number | null) {
    this.#clock = clock;
    Object.assign(this, attributes);
    this.maxAge = maxAge;
  }

  get expires(): Date | null {
    return this.#expires;
  }

  /** Any value but a valid date makes the cookie end with the browser. */
  set expires(date: unknown) {
    this.maxAge = date;
  }

  get maxAge(): number | null {
    return this.#expires === null ? null : msUntil(this.#expires, this.#clock);
  }

  set maxAge(input: unknown) {
    const ms = input instanceof Date ? msUntil(input, this.#clock) : input;
    if (typeof ms !== "number" && Boolean(ms)) {
      throw new TypeError("maxAge must be a number or Date");
    }
    this.originalMaxAge = typeof ms === "number" && Number.isFinite(ms) ? ms : null;
    this.#expires =
      this.originalMaxAge === null ? null : dateAfter(this.originalMaxAge, this.#clock);
  }

  /** @public `JSON.stringify` calls it. */
  toJSON(): object {
    return { ...Object.fromEntries(Object.entries(this)), expires: this.#expires };
  }
}
