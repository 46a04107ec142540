import { compareRevisions, type Revision } from "#client/base/revision.js";

import type { AuthorityView } from "./components/authority.js";
import type { Accepted, ClientOutput, ClientView } from "./components/client.js";
import type { ModelSession } from "./components/sessions.js";
import type { Configuration } from "./configurations.js";
import { NEVER, type Truth } from "./ground-truth.js";

/** The time that has to pass before each promise is due, in steps of the clocks. */
export interface Bounds {
  /** No session is accepted that ended longer ago (I1). */
  readonly staleness: number;
  /** A revocation that goes EVERYWHERE is answered that long after it, and nobody accepts then (I13). */
  readonly waitOut: number;
}

/** A state of the world, as promises look at it. */
interface Situation {
  readonly client: ClientView;
  /** The answer that the client has just given its caller. */
  readonly told: ClientOutput;
  readonly authority: AuthorityView;
  readonly truth: Truth;
  /** The time since the run began, in ms. */
  readonly passedMs: number;
}

/** Finds the promise that is broken in a state, where there is one. */
export function brokenPromise(
  { client, told, authority, truth, passedMs }: Situation,
  configuration: Configuration,
  bounds: Bounds,
): string | undefined {
  if (client.fault !== undefined) return client.fault;
  const { sessions, lifeMs, hasStranded } = configuration;
  for (const accepted of told.accepted ? [told.accepted, ...client.hits] : client.hits) {
    const { session } = accepted;
    if (passedMs >= lifeMs) return `I12: ${session.name} is accepted at its deadline`;
    // Nobody bounds how long a replaced primary vouches for its own history.
    if (hasStranded && isOfReplaced(accepted, authority)) continue;
    const broken = brokenByAccepting(session, truth.ended[sessions.indexOf(session)] ?? 0, bounds);
    if (broken !== undefined) return broken;
  }
  const refused = told.refused ? [told.refused, ...client.refused] : client.refused;
  const living = refused.find((session) => {
    const index = sessions.indexOf(session);
    return authority.standings[index] === "live" && truth.ended[index] === NEVER;
  });
  if (living !== undefined) return `I11: ${living.name} is refused, and nothing has ended it`;
  return brokenLease(client, authority, truth);
}

function isOfReplaced({ asOf }: Accepted, { generations }: AuthorityView): boolean {
  return asOf.generation < (generations[asOf.partition] ?? 0);
}

function brokenByAccepting(
  session: ModelSession,
  endedAgo: number,
  { staleness, waitOut }: Bounds,
): string | undefined {
  if (endedAgo > staleness) return `I1: ${session.name} is accepted more than L after its end`;
  if (endedAgo >= waitOut) return `I13: ${session.name} is accepted although its end is EVERYWHERE`;
  return undefined;
}

/** Finds a session that was revoked and lives again, although nothing was lost (R1). */
export function brokenByReviving(
  sessions: readonly ModelSession[],
  before: AuthorityView,
  now: AuthorityView,
): string | undefined {
  const revived = sessions.find(
    (_, index) => before.standings[index] === "revoked" && now.standings[index] === "live",
  );
  return revived && `R1: ${revived.name} lives again after its end`;
}

/** Finds a partition that passes for fresh and misses an event from before the proof was asked for. */
function brokenLease(
  { leases }: ClientView,
  { committed }: AuthorityView,
  { ages }: Truth,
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
