import { compareRevisions, type Revision } from "#client/base/revision.ts";

import type { AuthorityView } from "./components/authority.ts";
import type { AcceptedSession, ClientOutput, ClientView } from "./components/client.ts";
import type { ModelSession } from "./components/sessions.ts";
import type { Configuration } from "./configurations.ts";
import { type GroundTruth, NEVER_ENDED } from "./ground-truth.ts";

/** The time limits of the invariants, in ticks. */
export interface Bounds {
  /** No session may be accepted longer than this after it ended (I1). */
  readonly staleness: number;
  /** The ticks after which a revocation is reported as propagated EVERYWHERE (I13). */
  readonly everywhereTicks: number;
}

interface CheckedState {
  readonly client: ClientView;
  /** The result that the client has just returned to its caller. */
  readonly result: ClientOutput;
  readonly authority: AuthorityView;
  readonly truth: GroundTruth;
  readonly elapsedMs: number;
}

/** Returns the invariant that a state violates, if any. */
export function findViolation(
  { client, result, authority, truth, elapsedMs }: CheckedState,
  configuration: Configuration,
  bounds: Bounds,
): string | undefined {
  if (client.violation !== undefined) return client.violation;
  const { sessions, lifetimeMs, hasStranded } = configuration;
  for (const accepted of result.accepted ? [result.accepted, ...client.hits] : client.hits) {
    const { session } = accepted;
    if (elapsedMs >= lifetimeMs) return `I12: ${session.name} is accepted at its deadline`;
    // There is no bound on how long a replaced primary can serve its own timeline.
    if (hasStranded && isFromReplacedPrimary(accepted, authority)) continue;
    const violation = checkAcceptance(session, truth.ended[sessions.indexOf(session)] ?? 0, bounds);
    if (violation !== undefined) return violation;
  }
  const refused = result.refused ? [result.refused, ...client.refused] : client.refused;
  const live = refused.find((session) => {
    const index = sessions.indexOf(session);
    return authority.statuses[index] === "live" && truth.ended[index] === NEVER_ENDED;
  });
  if (live !== undefined) return `I11: ${live.name} is refused, and nothing has ended it`;
  return checkLeases(client, authority, truth);
}

function isFromReplacedPrimary({ asOf }: AcceptedSession, { generations }: AuthorityView): boolean {
  return asOf.generation < (generations[asOf.partition] ?? 0);
}

function checkAcceptance(
  session: ModelSession,
  endedAgo: number,
  { staleness, everywhereTicks }: Bounds,
): string | undefined {
  if (endedAgo > staleness) return `I1: ${session.name} is accepted more than L after its end`;
  if (endedAgo >= everywhereTicks)
    return `I13: ${session.name} is accepted although its end is EVERYWHERE`;
  return undefined;
}

/** Checks that no revoked session has become live again (R1). */
export function checkNoRevival(
  sessions: readonly ModelSession[],
  before: AuthorityView,
  now: AuthorityView,
): string | undefined {
  const revived = sessions.find(
    (_, index) => before.statuses[index] === "revoked" && now.statuses[index] === "live",
  );
  return revived && `R1: ${revived.name} lives again after its end`;
}

/** Checks that no lease misses an event that was committed before its Sync was sent (I4). */
function checkLeases(
  { leases }: ClientView,
  { committed }: AuthorityView,
  { ages }: GroundTruth,
): string | undefined {
  for (const { applied, age } of leases) {
    const isMissed = committed.some(
      (revision, index) => isAhead(revision, applied) && (ages[index] ?? 0) > age,
    );
    if (isMissed) return `I4: partition ${applied.partition} is fresh and misses an event`;
  }
  return undefined;
}

function isAhead(revision: Revision, applied: Revision): boolean {
  return (
    revision.partition === applied.partition &&
    revision.generation === applied.generation &&
    compareRevisions(revision, applied) > 0
  );
}
