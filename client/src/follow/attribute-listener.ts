import type { Session } from "../base/session.ts";

type Attributes = Session["attributes"];

/** The options of `follow`. */
export interface FollowOptions {
  /**
   * Receives the session's attributes once it is confirmed, and again after `update` or
   * `updateSubject` has changed them. It receives `undefined` if they may have changed but cannot be
   * read, as after a periodic rotation has retired the followed token. An error that it throws is
   * logged and ignored.
   */
  readonly onAttributes?: (attributes: Session["attributes"] | undefined) => void;
}

/** Decides when to call one follower's `onAttributes`. */
export class AttributeListener {
  /** True if the attributes may have changed since they were last read. */
  isOutdated = true;
  /** True once the token was rejected. Asking again would count towards the limits on misses. */
  isTokenRetired = false;
  readonly #notify: (attributes: Attributes | undefined) => void;
  #reported: Attributes | undefined;

  /** `notify` must not throw. */
  constructor(notify: (attributes: Attributes | undefined) => void) {
    this.#notify = notify;
  }

  /** Takes the attributes from a successful check, or undefined if its response had none. */
  onChecked(attributes: Attributes | undefined): void {
    const isDue = attributes ? !areEqual(attributes, this.#reported) : this.isOutdated;
    if (!isDue) return;
    this.#reported = attributes;
    this.#notify(attributes);
  }
}

function areEqual(one: Attributes, other: Attributes | undefined): boolean {
  return one.size === other?.size && [...one].every(([key, value]) => other.get(key) === value);
}
