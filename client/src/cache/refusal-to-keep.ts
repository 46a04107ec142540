import { compareRevisions, type Revision } from "../base/revision.js";
import type { ValidationReply } from "../base/session.js";
import type { AnswerOrder } from "./denials.js";
import type { EntryTable, Facts } from "./entry-table.js";
import type { KnownRevocations } from "./known-revocations.js";
import type { MutationOrder } from "./mutation-order.js";
import type { PartitionState } from "./partition-state.js";
import { isBelow, type FillRefusal, type PendingValidation } from "./verdict.js";

/** A valid response that was accepted for the callers that were waiting for it. */
interface AcceptedAnswer {
  readonly request: PendingValidation;
  readonly facts: Facts;
  readonly reply: ValidationReply;
}

/** The cache state that decides whether a response may be cached. */
interface CacheState {
  /** The partition of the session. */
  readonly state: PartitionState;
  readonly entries: EntryTable;
  readonly known: KnownRevocations;
  readonly order: MutationOrder;
  /** The authority's latest rejection of the same token. */
  readonly no: AnswerOrder | undefined;
}

/**
 * Returns the reason why an accepted response must not be cached; undefined if it may be. A newer
 * event or response may have arrived while it was in flight.
 */
export function refusalToKeep(
  { request, facts: { session, asOf }, reply }: AcceptedAnswer,
  { state, entries, known, order, no }: CacheState,
): FillRefusal | undefined {
  if (!reply.cacheable) return "not-cacheable";
  if (state.applied === undefined) return "no-position";
  if (asOf.generation !== state.applied.generation) return "other-generation";
  if (isBelow(asOf, state.floor)) return "below-floor";
  if (isBelow(asOf, known.markOf(session.sessionId))) return "marked";
  if (isBelow(asOf, known.latestCutoffCovering(session, asOf.partition))) return "below-cutoff";
  if (!order.isAfterAll(request.sessionId, request.tick)) return "own-mutation";
  const entry = entries.get(session.sessionId);
  const kept = entry && { asOf: entry.facts.asOf, sentTick: entry.sentTick };
  const isOld = isNewer(kept, asOf, request) || isNewer(no, asOf, request);
  return isOld ? "newer-answer" : undefined;
}

/** True if another response has a later revision, or the same revision and a later request. */
function isNewer(
  other: AnswerOrder | undefined,
  asOf: Revision,
  { tick }: PendingValidation,
): boolean {
  if (other === undefined) return false;
  const order = compareRevisions(other.asOf, asOf);
  return order > 0 || (order === 0 && other.sentTick > tick);
}
