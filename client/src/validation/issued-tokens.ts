import { BoundedMap } from "../base/bounded-map.ts";
import { ageMs, type Instant, instantOf } from "../base/instant.ts";
import type { Revision } from "../base/revision.ts";
import type { Session } from "../base/session.ts";
import { Token } from "../base/token.ts";
import type { BudgetShare } from "../cache/byte-budget.ts";
import type { SessionIdentity } from "../cache/cutoffs.ts";
import type { SessionSnapshot } from "../cache/entry-table.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { KEY_TRUST_MS, type KeyUse } from "../cache/verification.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import type { DelegateCall, DelegateReply } from "../transport/transport.ts";
import type { AudienceForecast } from "./audience-forecast.ts";
import { SignedSessionCopy } from "./signed-session-copy.ts";

/** A header token is replaced before a call if it has less time left than this, in ms. */
const HEADER_RESERVE_MS = 180_000;
/** If exchanges fail, a token is reused for five minutes after its key was last confirmed. */
const OUTAGE_KEY_TRUST_MS = 300_000 - KEY_TRUST_MS;
/** The heap that a record takes beside its strings, in bytes. */
const RECORD_BYTES = 900;
/** The number of records that one sweep checks, which takes about a millisecond. */
const SWEEP_STEP = 1_000;
/** A dropped record counts for this much of a checked one, so that a mass revocation clears soon. */
const DROP_WEIGHT = 0.05;

/** One session's token for one use. */
export interface TokenTerms extends Pick<DelegateCall, "audience" | "lifetimeMs" | "forHeader"> {
  readonly snapshot: SessionSnapshot;
}

export interface IssuedToken extends KeyUse, SessionIdentity {
  readonly token: Token;
  /** The revision at which the session was issued. */
  readonly issued: Revision;
  readonly bytes: number;
  /** The age at which reuse ends, unless there is an outage, in ms. */
  readonly reuseForMs: number;
  /** The age at which reuse ends even in an outage, in ms. */
  readonly keepForMs: number;
  /** The age from which the authority issues the next header token, in ms. */
  readonly renewInMs: number;
  /** The age before which no request starts another exchange in the background, in ms. */
  retryInMs: number;
  /** The forecast that fetched it, if its next use will save an exchange (P-176). */
  creditFor: AudienceForecast | undefined;
  readonly signed: SignedSessionCopy | undefined;
}

/** Returns the key under which a token is stored and its exchange is shared. */
export function keyOfTerms({ snapshot, audience, lifetimeMs, forHeader }: TokenTerms): string {
  const { session, tokenFamily: family } = snapshot;
  const { tenantId, sessionId } = session;
  return JSON.stringify([tenantId, sessionId, family, audience, lifetimeMs, forHeader]);
}

/** The delegation tokens and signed sessions that this client may reuse (P-153, P-167). */
export class IssuedTokens implements BudgetShare {
  readonly #options: ResolvedOptions;
  readonly #cache: ValidationCache;
  readonly #records: BoundedMap<string, IssuedToken>;
  #bytes = 0;
  /** The current pass. It skips the records that are added meanwhile, or it might never end. */
  #sweep: Iterator<[string, IssuedToken], undefined> | undefined;

  constructor(options: ResolvedOptions, cache: ValidationCache) {
    this.#options = options;
    this.#cache = cache;
    this.#records = new BoundedMap(options.cache.entriesMax, ({ bytes }) => {
      this.#bytes -= bytes;
    });
    cache.budget.add(this);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Finds a token without checking whether it may be used. */
  get(key: string): IssuedToken | undefined {
    return this.#records.get(key);
  }

  /** Finds a token that may be reused at `now`. */
  findReusable(key: string, now: Instant, isOutage = false): IssuedToken | undefined {
    const issued = this.#records.get(key);
    if (issued === undefined) return undefined;
    if (ageMs(issued.sentAt, now) >= (isOutage ? issued.keepForMs : issued.reuseForMs))
      return undefined;
    const staleMaxMs = isOutage ? OUTAGE_KEY_TRUST_MS : 0;
    return this.#cache.listedKeys.trustedForMs(issued, now, staleMaxMs) > 0 ? issued : undefined;
  }

  /** Marks a token as recently used, which protects it from eviction. */
  markUsed(key: string, issued: IssuedToken): void {
    this.#records.refresh(key, issued);
  }

  /** True if a request for a header token would wait for an exchange at `now`. */
  needsExchange(key: string, session: Session, now: Instant): boolean {
    const issued = this.findReusable(key, now);
    return issued === undefined || issued.signed?.isOutdated(session, this.#cache, now) === true;
  }

  /** Stores the valid response to a request that was sent at `sentAt`. */
  put(terms: TokenTerms, reply: DelegateReply, sentAt: Instant): IssuedToken {
    const key = keyOfTerms(terms);
    const { session, issued } = terms.snapshot;
    const { sessionId, tenantId, clientId, subject, createdAtMs } = session;
    const { validForMs, renewInMs = Infinity, signedSession } = reply;
    const reuseForMs =
      renewInMs === Infinity
        ? Math.min(validForMs / 2, KEY_TRUST_MS)
        : validForMs - Math.min(HEADER_RESERVE_MS, 0.75 * (validForMs - renewInMs));
    const isExpected = terms.forHeader === true && this.#cache.listedKeys.areSignedSessionsExpected;
    const signed =
      signedSession !== undefined || isExpected
        ? new SignedSessionCopy({ reply, session, sentAt }, this.#records.get(key)?.signed)
        : undefined;
    const characters =
      key.length + reply.token.length + (signedSession?.value.reveal().length ?? 0);
    const record: IssuedToken = {
      sessionId,
      tenantId,
      clientId,
      subject,
      createdAtMs,
      issued,
      token: new Token(reply.token),
      key: reply.delegationKey,
      bytes: RECORD_BYTES + characters,
      sentAt,
      validForMs,
      reuseForMs,
      // Leave time for the call, because the receiver rejects an expired token as invalid. A job
      // needs the lifetime that it asked for, so an outage does not extend its token's reuse.
      keepForMs:
        terms.lifetimeMs === undefined ? validForMs - this.#options.deadlineMs : reuseForMs,
      renewInMs,
      retryInMs: 0,
      creditFor: undefined,
      signed,
    };
    this.#delete(key);
    this.#bytes += record.bytes;
    this.#records.set(key, record);
    this.#cache.budget.enforce();
    return record;
  }

  evictOldest(): void {
    this.#records.evictOldest();
  }

  /** Checks the next records, and drops those that have expired or whose session is revoked. */
  sweep(): void {
    const now = instantOf(this.#options.clock);
    let work = 0;
    while (work < SWEEP_STEP) {
      const next = (this.#sweep ??= this.#records.entries().take(this.#records.size)).next().value;
      if (next === undefined) {
        this.#sweep = undefined;
        return;
      }
      const [key, record] = next;
      const isExpired = ageMs(record.sentAt, now) >= Math.max(record.reuseForMs, record.keepForMs);
      const isDropped = isExpired || this.#cache.isRevoked(record, record.issued);
      if (isDropped) this.#delete(key);
      work += isDropped ? DROP_WEIGHT : 1;
    }
  }

  clear(): void {
    this.#records.clear();
    this.#bytes = 0;
    this.#sweep = undefined;
  }

  #delete(key: string): void {
    const record = this.#records.get(key);
    if (record === undefined) return;
    this.#bytes -= record.bytes;
    this.#records.delete(key);
  }
}
