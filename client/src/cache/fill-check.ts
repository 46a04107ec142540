import { BoundedMap } from "../base/bounded-map.ts";
import type { Instant } from "../base/instant.ts";
import { compareRevisions, type Revision } from "../base/revision.ts";
import type { Session, ValidationReply } from "../base/session.ts";
import type { CacheEntry, EntryTable, SessionSnapshot } from "./entry-table.ts";
import type { KnownRevocations } from "./known-revocations.ts";
import {
  isSentAfter,
  type MutationOrder,
  type SendOrder,
  SIGNED_SEQUENCE,
} from "./mutation-order.ts";
import type { PartitionState } from "./partition-state.ts";
import { isOlderThan, type FillRefusal } from "./verdict.ts";

/** The number of tokens whose latest rejection is remembered. */
const DENIALS_MAX = 1_000;

/**
 * Orders responses: by the log revision that they reflect, and then by when their request was sent.
 */
interface ResponseOrder {
  readonly asOf: Revision;
  readonly request: SendOrder;
}

/**
 * The authority's latest rejections, by token digest or by session id. They keep an older "valid"
 * response in flight, or a signed session, from being cached. Evicting a rejection is safe: such a
 * response then stays cached only until the revocation event arrives.
 */
export class Denials {
  readonly #denials = new BoundedMap<string, ResponseOrder | "unordered">(
    DENIALS_MAX,
    () => undefined,
  );

  get(key: string): ResponseOrder | undefined {
    const denial = this.#denials.get(key);
    return denial === "unordered" ? undefined : denial;
  }

  has(key: string): boolean {
    return this.#denials.get(key) !== undefined;
  }

  /** True if a rejection may have followed a response, or the signing of a session. */
  mayFollow(key: string, asOf: Revision, request: SendOrder): boolean {
    const denial = this.#denials.get(key);
    return denial === "unordered" || isNewer(denial, asOf, request);
  }

  /** Records the newest rejection. One without a revision stops only signed sessions. */
  record(key: string, asOf: Revision | undefined, { sendSequence, sentAt }: SendOrder): void {
    // The request itself would keep its token in the heap, through its session id (S-20).
    const request = { sendSequence, sentAt };
    if (asOf === undefined) {
      if (!this.has(key)) this.recordUnordered(key);
    } else if (!isNewer(this.get(key), asOf, request)) this.#denials.set(key, { asOf, request });
  }

  recordUnordered(key: string): void {
    this.#denials.set(key, "unordered");
  }

  clear(): void {
    this.#denials.clear();
  }
}

/** A valid response that was accepted for the callers that were waiting for it, or a signed session. */
export interface AcceptedResponse {
  readonly request: SendOrder & { readonly sentAt: Instant };
  readonly snapshot: SessionSnapshot;
  readonly reply: ValidationReply;
}

/** The cache state that decides whether a response may be cached. */
interface CacheState {
  /** The partition of the session. */
  readonly state: PartitionState;
  readonly entries: EntryTable;
  readonly revocations: KnownRevocations;
  readonly order: MutationOrder;
  /** The authority's latest rejection of the same token. */
  readonly denial: ResponseOrder | undefined;
}

/**
 * Returns the reason why an accepted response must not be cached; undefined if it may be. A newer
 * event or response may have arrived while it was in flight.
 */
export function findFillRefusal(
  { request, snapshot, reply }: AcceptedResponse,
  { state, entries, revocations, order, denial }: CacheState,
): FillRefusal | undefined {
  const { session, asOf } = snapshot;
  if (!reply.cacheable) return "not-cacheable";
  if (state.appliedRevision === undefined) return "no-position";
  if (asOf.generation !== state.appliedRevision.generation) return "other-generation";
  const laterEvent = findLaterEvent(session, asOf, { state, revocations });
  if (laterEvent !== undefined) return laterEvent;
  if (!order.isAfterMutations(request, session.sessionId, session)) return "own-mutation";
  const entry = entries.get(session.sessionId);
  const isOld =
    (entry !== undefined && isEntryNewer(entry, snapshot, request)) ||
    isNewer(denial, asOf, request);
  return isOld ? "newer-answer" : undefined;
}

/** The time of a signed session is an estimate, so a version orders it more exactly (P-165). */
function isEntryNewer(
  entry: CacheEntry,
  { session, asOf }: SessionSnapshot,
  request: SendOrder,
): boolean {
  const versionLead = entry.snapshot.session.version - session.version;
  const isSigned = request.sendSequence === SIGNED_SEQUENCE;
  if (isSigned && versionLead > 0) return true;
  const hasEstimate = isSigned || entry.sendSequence === SIGNED_SEQUENCE;
  if (hasEstimate && versionLead !== 0 && compareRevisions(entry.snapshot.asOf, asOf) === 0)
    return versionLead > 0;
  return isNewer({ asOf: entry.snapshot.asOf, request: entry }, asOf, request);
}

/** Returns the record that shows that a session may have changed after `asOf` (P-63, P-64). */
export function findLaterEvent(
  session: Session,
  asOf: Revision,
  { state, revocations }: Pick<CacheState, "state" | "revocations">,
): FillRefusal | undefined {
  if (isOlderThan(asOf, state.minCacheableRevision)) return "below-floor";
  if (isOlderThan(asOf, revocations.lastChangeRevisionOf(session.sessionId))) return "marked";
  // Most responses follow the changes of all subjects, which saves building a key.
  const isSubjectMarked =
    isOlderThan(asOf, state.minShareableRevision) &&
    isOlderThan(asOf, revocations.lastSubjectChangeOf(session, asOf.partition));
  if (isSubjectMarked) return "marked";
  if (isOlderThan(asOf, revocations.latestCutoffCovering(session, asOf.partition)))
    return "below-cutoff";
  return undefined;
}

/** True if another response has a later revision, or the same revision and a later request. */
function isNewer(other: ResponseOrder | undefined, asOf: Revision, request: SendOrder): boolean {
  if (other === undefined) return false;
  const order = compareRevisions(other.asOf, asOf);
  return order > 0 || (order === 0 && isSentAfter(other.request, request));
}
