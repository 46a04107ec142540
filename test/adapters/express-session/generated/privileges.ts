// What a login may have: its authentication, and its profile after an `updateSubject`.

import type { Session } from "@coatcheck/client";
import type { LoginDetails } from "@coatcheck/client/express-session";

import type { Profile, User } from "./exchange.ts";

/** One call of `updateSubject`. Without a profile, it removes that key. */
export interface Update {
  readonly id: User["id"];
  readonly profile: Profile | undefined;
}

/** The profiles that a login may have. Each is identified by its `source`. */
export class Privileges {
  /** The number of the last `updateSubject` that reached the login. */
  #update = 0;
  #permitted = new Set<string | undefined>();
  /** After a removal, any profile is permitted but those that were stored before it. */
  #removed: ReadonlySet<string | undefined> | undefined = new Set();

  updated(number: number, profile: Profile | undefined, stored: Set<string | undefined>): void {
    this.#update = number;
    this.#permitted = new Set([profile?.source]);
    this.#removed = profile === undefined ? new Set(stored) : undefined;
  }

  /** True if a request has seen the last update, given the number of updates before its read. */
  isSeenAfter(updates: number): boolean {
    return updates >= this.#update;
  }

  /** Records the profile of a request that has seen the last update, and may therefore replace it. */
  changed(source: string | undefined): void {
    this.#permitted.add(source);
  }

  permits(source: string | undefined): boolean {
    return this.#permitted.has(source) || this.#removed?.has(source) === false;
  }
}

interface Circumstances {
  readonly reported?: LoginDetails | undefined;
  /** The same user's login that this one replaces, unless the request has logged out since. */
  readonly previous?: Authentication | undefined;
  /** The login whose policy this one inherits. That keeps its AAL, also after a logout. */
  readonly policySource?: Authentication | undefined;
  /** True if the request has not dropped or replaced that user in between. */
  readonly isDirect?: boolean;
  /** True if the request has no marker, and no report that counts instead. */
  readonly lacksMarker?: boolean;
}

/** The time, AAL and AMR that a login may have, and its deadline if it has no marker. */
export class Authentication {
  readonly #reported: LoginDetails;
  /** The previous authentication, if this login proves nothing new. */
  readonly #kept: Authentication | undefined;
  readonly #isReported: boolean;
  readonly #lacksMarker: boolean;
  readonly #aalMax: number;
  /** The values that the session had when a handler first saw it. */
  #first: Readonly<{ atMs: number; aal: number; amr: string; deadlineMs: number }> | undefined;

  constructor(circumstances: Circumstances = {}) {
    const { reported = {}, previous, policySource, isDirect, lacksMarker } = circumstances;
    const reports = (reported.aal ?? reported.authenticatedAtMs) !== undefined;
    const wasReported = previous !== undefined && previous.#isReported;
    const keeps = isDirect === true && (lacksMarker === true || (wasReported && !reports));
    this.#reported = reported;
    this.#lacksMarker = lacksMarker === true;
    this.#kept = keeps ? previous : undefined;
    this.#isReported = keeps && previous !== undefined ? wasReported : reports;
    const source = previous ?? (reported.aal === undefined ? policySource : undefined);
    this.#aalMax = Math.max(reported.aal ?? 0, source === undefined ? 0 : source.#aalMax);
  }

  /** Returns the violations. */
  *check({
    aal,
    amr,
    authenticatedAtMs: atMs = -Infinity,
    absoluteExpiresAtMs: deadlineMs,
  }: Session) {
    const kept = this.#kept && this.#kept.#first;
    const first = (this.#first ??= { atMs, aal, amr: String(amr), deadlineMs });
    if (aal > Math.min(first.aal, this.#aalMax)) yield "4: the AAL is raised";
    if (atMs > Math.min(first.atMs, this.#reported.authenticatedAtMs ?? Infinity))
      yield "4: the authentication time is raised";
    if (kept === undefined) return;
    if (atMs > kept.atMs) yield "4: a login that proves nothing new raises the authentication time";
    if (this.#lacksMarker && deadlineMs !== kept.deadlineMs)
      yield "2: a login without a marker moves the absolute deadline";
    const expectedAal = Math.min(kept.aal, this.#reported.aal ?? Infinity);
    if (aal > kept.aal) yield "4: a login that proves nothing new raises the AAL";
    else if (aal > expectedAal) yield "4: a lower AAL is ignored";
    // A step-down keeps only the methods that it reports.
    const expectedAmr = aal < kept.aal ? String(this.#reported.amr ?? []) : kept.amr;
    if (aal < expectedAal || String(amr) !== expectedAmr)
      yield "2: a login that proves nothing new drops the AAL or AMR";
  }
}
