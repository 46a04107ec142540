import type { Added } from "../base/added.js";
import { ageMs, type Instant } from "../base/instant.js";
import type { Revision } from "../base/revision.js";
import type { ValidationCache } from "../cache/validation-cache.js";
import type { NotedFailure } from "../freshness/failure-report.js";
import { partitionFreshness, type Freshness } from "../freshness/freshness.js";
import type { RevocationWatch } from "../freshness/revocation-watch.js";
import type { ValidationCounters } from "../validating/validation-counters.js";

/** The state and counters of a client, for health pages and tests. */
export interface ClientStatus extends Added<{
  /** The number of tenants whose sessions may be kept, or `"*"` for all there are. */
  readonly coveredTenants: number | "*";
  /** The sessions whose ends `onEnded` awaits, and those it has given up for lack of room. */
  readonly awaitedEnds: { readonly sessions: number; readonly dropped: number };
}> {
  readonly state: Freshness;
  /** The staleness bound as it is known now, in ms. */
  readonly maxStalenessMs: number;
  /** Empty until the authority has answered. */
  readonly deploymentId: string;
  readonly isStreaming: boolean;
  /** The time since the authority was last heard of, in ms. It proves nothing. */
  readonly silentForMs: number | undefined;
  /** The last failure of a Sync or of the stream, also if all is well since. */
  readonly lastFailure?: LastFailure | undefined;
  readonly entries: number;
  readonly tombstones: number;
  readonly inFlight: number;
  readonly followers: number;
  readonly partitions: readonly PartitionStatus[];
  readonly counters: StatusCounters;
}

/** A failure of a call that keeps memory up to date. */
export interface LastFailure extends Pick<NotedFailure, "call" | "cause"> {
  /** The time since then, in ms. */
  readonly ageMs: number;
}

/** The state of one partition of the log. */
export interface PartitionStatus {
  readonly partition: number;
  readonly state: Freshness;
  readonly applied: Revision | undefined;
  /** The age of the lease, in ms; undefined if there is none, infinite after a clock step. */
  readonly leaseAgeMs: number | undefined;
}

type RefusalCounter = "refusalsReported" | "refusalsDropped";

/** The numbers of events since the client was made. */
export interface StatusCounters
  extends
    Readonly<Omit<ValidationCounters, RefusalCounter>>,
    Added<Readonly<Pick<ValidationCounters, RefusalCounter>>> {
  readonly syncs: number;
  readonly syncFailures: number;
  readonly streamsOpened: number;
  readonly streamsEnded: number;
  readonly resets: Readonly<Record<string, number>>;
  /** Revocations that arrived after the session had been accepted from memory (S-14). */
  readonly lateAccepts: number;
  /** The longest time between the two, in ms, by wall clocks. */
  readonly lateAcceptAgeMaxMs: number;
}

/** The parts that a status is read from. */
interface StatusParts {
  readonly cache: ValidationCache;
  readonly watch: RevocationWatch;
  readonly counters: ValidationCounters;
  readonly inFlight: number;
  readonly followers: number;
  readonly awaitedEnds: ClientStatus["awaitedEnds"];
}

/** Reads the status at `now`. It is a copy, which does not change any more. */
export function readStatus(parts: StatusParts, now: Instant): ClientStatus {
  const { cache, watch, counters } = parts;
  const { lastHeardAt, lateAccepts } = cache;
  return {
    state: watch.state(),
    maxStalenessMs: watch.boundMs,
    deploymentId: watch.deploymentId,
    coveredTenants: watch.coverage.count,
    isStreaming: watch.isStreaming,
    silentForMs: lastHeardAt && ageMs(lastHeardAt, now),
    lastFailure: watch.lastFailure && readFailure(watch.lastFailure, now),
    entries: cache.size,
    tombstones: cache.tombstoneCount,
    inFlight: parts.inFlight,
    followers: parts.followers,
    awaitedEnds: parts.awaitedEnds,
    partitions: cache.partitions.map((state, partition) => ({
      partition,
      state: partitionFreshness(state, now),
      applied: state.applied,
      leaseAgeMs: state.lease && ageMs(state.lease.sentAt, now),
    })),
    counters: {
      ...counters,
      fillsRefused: { ...counters.fillsRefused },
      discarded: { ...counters.discarded },
      ...watch.counters,
      resets: { ...watch.counters.resets },
      lateAccepts: lateAccepts.count,
      lateAcceptAgeMaxMs: lateAccepts.ageMaxMs,
    },
  };
}

function readFailure({ call, cause, at }: NotedFailure, now: Instant): LastFailure {
  return { call, cause, ageMs: ageMs(at, now) };
}
