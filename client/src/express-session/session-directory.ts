import { randomUUID } from "node:crypto";

import { BoundedMap } from "../base/bounded-map.ts";
import { type Clock, systemClock } from "../base/clock.ts";
import { SessionAuthorityError } from "../base/errors.ts";
import { Reporter } from "../base/reporter.ts";
import type { Session } from "../base/session.ts";
import { isSessionId } from "../base/token.ts";
import { movesOf } from "../mutations/moves.ts";
import { OwnCalls } from "../mutations/own-calls.ts";
import type { TenantSessions } from "../session-client.ts";
import { difference } from "../web/attribute-changes.ts";
import { Baseline } from "../web/baseline.ts";
import { sessionDataSource } from "./baseline-source.ts";
import { CookieLifetime, msUntil } from "./cookie-lifetime.ts";
import {
  callStore,
  expiryOf,
  isUnmovable,
  mayHaveExpired,
  ownerOf,
  readRecord,
  revokeMoved,
} from "./old-records.ts";
import type { SessionOptions, SessionStoreOptions } from "./options.ts";
import { isEmptyPlaceholder, marksInId } from "./placeholders.ts";
import {
  decodeSettings,
  encodeValues,
  POLICY,
  type SessionValues,
  subjectIfKnown,
  textsOf,
  valuesOf,
} from "./session-data.ts";
import { SubjectCheck } from "./subject-check.ts";
import { lineageOf } from "./successor.ts";

const RECENT_MAX = 10_000;
const ATTEMPTS_MAX = 3;

/** The entry of an id whose session this process has ended, or has not saved yet. */
export const NO_SESSION = "";

const LOOKUP_FAILED =
  "the authority has no index entry for this id, so an older version may have created the session. Set allIndexed once no such session can be live";

const NO_SUBJECT =
  "Cannot tell whether a session in the old store was revoked: pass the application's subject option to the SessionStore";

/** A failure whose message is fixed, and so may be logged. */
export class StoreError extends Error {}

interface SessionsWithId {
  readonly live: readonly Session[];
  /** A user's session with this id that a login may continue under another id. */
  readonly continued: Session | undefined;
  /** True if the id has a session at the authority, so its old record no longer counts. */
  readonly isKnown: boolean;
  /** True if no live session with this id can be missing from `live`. */
  readonly isComplete: boolean;
}

/** Finds sessions by `req.sessionID`, at the authority and in the old store. */
export class SessionDirectory {
  readonly storeOptions: SessionStoreOptions;
  /** The session that this process last saw under each id. It covers sessions without an index. */
  readonly recent = new BoundedMap<string, string>(RECENT_MAX, () => undefined);
  /** The options of the middleware that uses this store. */
  options: SessionOptions | undefined;
  reporter = new Reporter(undefined);
  /** What `get` returned, so that `set` writes only the keys that changed since. */
  readonly #returnedValues = new WeakMap<object, ReadonlyMap<string, string>>();
  /** The origin of what `get` returned, by its `cookie`, which a shallow copy shares. */
  readonly #baselines = new WeakMap<object, Baseline>();

  constructor(storeOptions: SessionStoreOptions) {
    this.storeOptions = storeOptions;
  }

  get #clock(): Clock {
    return this.options?.clock ?? systemClock;
  }

  get #clientId(): string {
    return this.storeOptions.clientId ?? this.options?.clientId ?? "";
  }

  get #subjectOptions(): SessionOptions | SessionStoreOptions {
    return this.options ?? this.storeOptions;
  }

  async get(sessions: TenantSessions, id: string): Promise<SessionValues | null> {
    if (!isLabel(id)) return null;
    const { live, isKnown, isComplete } = await this.#find(sessions, id);
    const check = new SubjectCheck(this.#subjectOptions, this.reporter);
    const session = live.findLast((each) => !check.rejects(each));
    if (session === undefined) {
      const record = isKnown ? undefined : await this.#readOld(id);
      if (record === undefined && !isComplete)
        this.reporter.warn("get found no session", LOOKUP_FAILED);
      return record === undefined || (await this.#isRefused(sessions, id, record)) ? null : record;
    }
    const values = valuesOf(session, this.#subjectOptions);
    if (await this.#hasOldLogout(session, id, values)) return null;
    const { maxAge = null } = decodeSettings(session.attributes) ?? {};
    const cookie = new CookieLifetime(this.#clock, { path: "/", httpOnly: true }, maxAge).toJSON();
    const result = { ...values, cookie };
    this.#returnedValues.set(result, encodeValues(values));
    this.#baselines.set(
      cookie,
      new Baseline().start(session, textsOf(session, this.#subjectOptions)),
    );
    return result;
  }

  async set(sessions: TenantSessions, id: string, values: SessionValues): Promise<void> {
    if (!isLabel(id)) throw new StoreError("Cannot set a session without a valid id");
    const options = this.#subjectOptions;
    const after = encodeValues(values);
    const { live, isKnown } = await this.#find(sessions, id);
    const session = live.at(-1);
    const record = isKnown && session === undefined ? undefined : await this.#readOld(id);
    const current = session ? valuesOf(session, options) : record;
    if (current === undefined) throw new StoreError("Cannot set a session that is not live");
    const before = this.#returnedValues.get(values) ?? encodeValues(current);
    const subject = subjectIfKnown(after, options);
    const { oldStore } = this.storeOptions;
    const isOtherUser = subject !== subjectIfKnown(before, options);
    // Another user needs another token, which only a response can deliver.
    if (isOtherUser && subject !== "")
      throw new StoreError("Cannot log a user in through the store");
    const expiresAtMs = expiryOf(values);
    const hasExpired =
      expiresAtMs !== undefined && msUntil(new Date(expiresAtMs), this.#clock) <= 0;
    if (isOtherUser || hasExpired) {
      await this.destroy(sessions, id);
      return;
    }
    const cookie = Object(values["cookie"]) as object;
    const origin = CookieLifetime.baselineOf(cookie) ?? this.#baselines.get(cookie);
    for (const each of live) {
      const baseline = (each === session ? origin : undefined) ?? new Baseline();
      await baseline.update(
        difference(before, after),
        { session: each, sessions, ...sessionDataSource(options, this.reporter) },
        (changes) => sessions.update(each.sessionId, changes),
      );
    }
    if (record === undefined) return;
    // Instances that still run express-session must see the removal of a credential too.
    if (oldStore?.set === undefined) throw new StoreError("Cannot set: oldStore has no set method");
    const written = { ...values, ...(session && { cookie: record["cookie"] as unknown }) };
    await callStore((done) => oldStore.set?.(id, written as never, done));
  }

  async destroy(sessions: TenantSessions, id: string): Promise<void> {
    // Only an application's own `genid` can give a live session an overlong id.
    const isPossible = typeof id !== "string" || isLabel(id) || this.options?.genid !== undefined;
    const isGiven = Boolean(id);
    if (!isGiven || !isPossible) return;
    const { oldStore } = this.storeOptions;
    const record = await this.#readOld(id);
    const hasRecord = record !== undefined;
    if (hasRecord && !isEmptyPlaceholder(id, record, this.#subjectOptions)) {
      await callStore((done) => oldStore?.destroy(id, done));
      await revokeMoved(sessions, id);
    }
    for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
      const { live, continued, isComplete } = await this.#find(sessions, id, "expired");
      const reason = { reason: "admin", initiatingEntity: "system" } as const;
      // A program that destroys every stored id but its own may have stored its own earlier ids.
      if (continued !== undefined && lineageOf(continued) !== OwnCalls.current?.lineage)
        await sessions.revoke(continued, reason);
      const results = await Promise.all(
        live.map(async (each) => await sessions.revoke(each, reason)),
      );
      // A concurrent login may have passed the id on to a new session.
      if (results.some(({ alreadyRevoked }) => alreadyRevoked)) continue;
      if (!isComplete && !hasRecord) break;
      if (live.length === 0) this.recent.set(id, NO_SESSION);
      return;
    }
    throw new StoreError(`Cannot be sure of the logout: ${LOOKUP_FAILED}`);
  }

  /** With `also`, expired sessions count as live, because a policy may allow their recovery. */
  async #find(sessions: TenantSessions, id: string, also?: "expired"): Promise<SessionsWithId> {
    const { allIndexed = false } = this.storeOptions;
    const clientId = this.#clientId;
    const found = await sessions.lookup(id, { clientId });
    // A session that another adapter created has its own id as `req.sessionID`.
    const seenId = this.recent.get(id) ?? (isSessionId(id) ? id : undefined);
    const isListed = found.sessions.some(({ sessionId }) => sessionId === seenId);
    const isUnlisted = seenId !== undefined && seenId !== NO_SESSION && !isListed;
    const seen = isUnlisted ? await getIfExists(sessions, seenId) : [];
    const all = [...found.sessions, ...seen.filter((session) => session.clientId === clientId)];
    all.sort((one, other) => one.createdAtMs - other.createdAtMs);
    const latest = all.find(({ state }) => state === "active") ?? all.at(-1);
    const isFinal = latest === undefined ? found.wasImported : !mayHaveSuccessor(latest);
    return {
      live: all.filter(({ state }) => state === "active" || state === also),
      continued: isFinal || latest?.subject === "" ? undefined : latest,
      isKnown: latest !== undefined || found.wasImported,
      isComplete: !found.isTruncated && (isFinal || allIndexed || seenId === NO_SESSION),
    };
  }

  /** True if an old instance has ended a moved session, which only its next request would notice. */
  async #hasOldLogout(session: Session, id: string, values: SessionValues): Promise<boolean> {
    const { oldStore } = this.storeOptions;
    // Without the old secret, a moved session goes by its own id, and no longer follows its record.
    const isMoved = decodeSettings(session.attributes)?.oldId !== undefined;
    if (oldStore === undefined || !isMoved || id === session.sessionId) return false;
    const options = this.#subjectOptions;
    const record = await readRecord(oldStore, id);
    if (record === undefined) return !mayHaveExpired(oldStore, session, this.#clock);
    const [before, after] = [values, record].map((each) =>
      subjectIfKnown(encodeValues(each), options),
    );
    return before !== after;
  }

  /** True if a revocation or subject update has ended a session that has not moved. */
  async #isRefused(sessions: TenantSessions, id: string, record: SessionValues): Promise<boolean> {
    const attributes = encodeValues(record);
    const subject = subjectIfKnown(attributes, this.#subjectOptions);
    if (subject === "" && this.#subjectOptions.subject === undefined)
      throw new StoreError(NO_SUBJECT);
    const terms = {
      ...ownerOf(subject),
      policy: this.options?.policy ?? POLICY,
      clientId: this.#clientId,
    };
    const check = { marksDigest: marksInId(id) ?? "", isDryRun: true };
    // A record that cannot move is checked too, so the check uses neither its id nor oversized data.
    const [moves, checkId] = [movesOf(sessions), randomUUID()];
    const { refusal } = await moves
      .move(checkId, { ...terms, attributes }, check)
      .catch((error: unknown) => {
        if (!isUnmovable(error)) throw error;
        return moves.move(checkId, terms, check);
      });
    return refusal !== undefined;
  }

  async #readOld(id: string): Promise<SessionValues | undefined> {
    const { oldStore } = this.storeOptions;
    return oldStore && (await readRecord(oldStore, id));
  }
}

/** False for an id that the authority cannot look up, such as a guest's `undefined`. */
function isLabel(id: unknown): boolean {
  return typeof id === "string" && id !== "" && Buffer.byteLength(id) <= 1_024;
}

/** A login or logout without `regenerate` passes the id on, perhaps at an older instance. */
function mayHaveSuccessor({ ended }: Session): boolean {
  return ended?.reason === "replaced" || ended?.reason === "user-logout";
}

async function getIfExists(sessions: TenantSessions, sessionId: string): Promise<Session[]> {
  try {
    return [await sessions.get(sessionId)];
  } catch (error) {
    if (error instanceof SessionAuthorityError && error.reason === "session-not-found") return [];
    throw error;
  }
}
