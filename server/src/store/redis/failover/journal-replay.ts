import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import { PARTITION_COUNT } from "../../../session/partition.ts";
import type { Revision } from "../../../session/revision.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import {
  codeOf,
  type JournalDirectory,
  type JournalScan,
  type Segment,
} from "../journal/journal-directory.ts";
import { importLane, type JournalEvent } from "../journal/segment.ts";
import { reassertBatch, REPLAY_BATCH } from "./replay-events.ts";
import { reassertImports } from "./replay-imports.ts";
import { findLost, type ReplayTarget, trackJournal } from "./track-journal.ts";

/** The time until a replay is repeated if part of a journal could not be read, in ms. */
const RETRY_MS = 60_000;

interface ReplayOptions {
  readonly directories: readonly JournalDirectory[];
  readonly clock: Clock;
  readonly log: Log;
  /** Called if Redis lacked events, with the number of those that still had an effect. */
  readonly onReplayed: (partition: number, replayed: number) => void;
}

interface Replay extends ReplayTarget {
  /** The number of replayed events that had an effect, or undefined while none was lost. */
  replayed?: number;
}

/** One pass over the journals. Redis stores the progress of each pass separately. */
interface Pass {
  /** The `pass` argument of `track_journal.lua`. */
  readonly name?: string;
  /** Returns the number under which a journal has the partition's lines for this pass. */
  readonly lane: (partition: number) => number;
  readonly replay: (target: Replay, lost: readonly JournalEvent[]) => Promise<void>;
}

/** Events are read twice, because an older release may have done the first pass and no other. */
const PASSES: readonly Pass[] = [
  { lane: (partition) => partition, replay: replayEvents },
  { name: "events", lane: (partition) => partition, replay: replayForImports },
  { name: "imports", lane: importLane, replay: replayForImports },
];

interface ScannedJournal {
  readonly directory: JournalDirectory;
  readonly scan: JournalScan;
  readonly isLost: (revision: Revision) => boolean;
}

/**
 * Replays the events in revocation journals that Redis lacks, once per partition and generation.
 * Memory use does not grow with a journal, because it is read one segment at a time.
 */
export class JournalReplay {
  readonly #options: ReplayOptions;
  readonly #applied = new Map<number, { readonly generation: number; readonly untilMs: number }>();
  readonly #running = new Map<number, Promise<void>>();

  constructor(options: ReplayOptions) {
    this.#options = options;
  }

  /** True while any partition is being replayed. */
  get isRunning(): boolean {
    return this.#running.size > 0;
  }

  /** True if the latest replay of some partition could not read all files. */
  get hasSkipped(): boolean {
    return [...this.#applied.values()].some(({ untilMs }) => untilMs !== Infinity);
  }

  /** Lets the first pulls verify the journals. The replay repeats and reports a read that fails. */
  async start(mode: TrustMode): Promise<void> {
    for (const each of this.#options.directories) {
      for (let partition = 0; partition < PARTITION_COUNT; partition += 1)
        await mode
          .verify(() => each.scan().then((scan) => each.lastRevisions(scan, partition)))
          .catch(codeOf);
    }
  }

  /** True if the revision's generation needs no replay. */
  isApplied({ partition, generation }: Revision): boolean {
    const applied = this.#applied.get(partition);
    return (
      applied?.generation === generation && this.#options.clock.monotonicMs() < applied.untilMs
    );
  }

  /** Replays a partition, or waits for the replay that the other connection has begun. */
  async apply(runner: ScriptRunner, { partition, generation }: Revision): Promise<void> {
    const running =
      this.#running.get(partition) ??
      this.#applyAll({ runner, partition, generation }).finally(() => {
        this.#running.delete(partition);
      });
    this.#running.set(partition, running);
    await running;
  }

  async #applyAll(target: Replay): Promise<void> {
    const { directories, clock, log, onReplayed } = this.#options;
    const { runner, partition, generation } = target;
    const failures: string[] = [];
    try {
      const sources: ScannedJournal[] = [];
      for (const directory of directories) {
        const scan = await directory.scan().catch(codeOf);
        failures.push(...(typeof scan === "string" ? [scan] : scan.unreadable));
        if (typeof scan === "string") continue;
        // A segment that was unreadable at the start is verified by the pull that follows.
        const verifying = runner.mode.verify(() => directory.lastRevisions(scan, partition));
        await verifying.catch((error: unknown) => failures.push(codeOf(error)));
        sources.push(await openSource(target, directory, scan));
      }
      for (const pass of PASSES) {
        for (const source of sources) failures.push(...(await applyPass(target, pass, source)));
      }
    } finally {
      if (target.replayed !== undefined) onReplayed(partition, target.replayed);
    }
    const untilMs = failures.length === 0 ? Infinity : clock.monotonicMs() + RETRY_MS;
    if (failures.length > 0 && !this.hasSkipped) {
      log.error(
        { cause: failures[0] },
        "Part of the revocation journal cannot be read, so revocations that Redis lost may be " +
          "missing. The instance serves requests, and tries again every minute",
      );
    }
    this.#applied.set(partition, { generation, untilMs });
  }
}

async function openSource(
  target: Replay,
  directory: JournalDirectory,
  scan: JournalScan,
): Promise<ScannedJournal> {
  const { runner, partition } = target;
  const incident = scan.state.incidents[partition];
  if (incident !== undefined) runner.state.incidents.record(partition, incident);
  const lanes = [partition, importLane(partition)];
  const revisions = scan.segments.flatMap(({ latest }) => latest);
  const partitionRevisions = revisions.filter((revision) => lanes.includes(revision.partition));
  return { directory, scan, isLost: await findLost(target, partitionRevisions) };
}

/** Runs a pass over one journal. Returns the failures to read it, and rejects if Redis fails. */
async function applyPass(
  target: Replay,
  pass: Pass,
  source: ScannedJournal,
): Promise<readonly string[]> {
  const { directory, scan, isLost } = source;
  const lane = pass.lane(target.partition);
  function hasLost({ latest }: Segment): boolean {
    return latest.some((revision) => revision.partition === lane && isLost(revision));
  }
  const failures: string[] = [];
  for (const segment of scan.segments.filter(hasLost)) {
    const progress = { segment: segment.name, ...(pass.name !== undefined && { pass: pass.name }) };
    const applied = (await trackJournal(target, progress)).number(0);
    if (applied >= segment.lines) continue;
    const events = await directory.events(segment, lane, applied).catch(codeOf);
    if (typeof events === "string") {
      failures.push(`${segment.name}: ${events}`);
      continue;
    }
    const lost = events.filter(({ revision }) => isLost(revision));
    await pass.replay(target, lost);
    await trackJournal(target, {
      ...progress,
      lines: segment.lines,
      lifetime: scan.state.lifetimeMs,
    });
  }
  return failures;
}

async function replayEvents(target: Replay, events: readonly JournalEvent[]): Promise<void> {
  const lost = events.map(({ revision, effect }) => ({
    first: revision,
    // No log has this revision, so the script does not stop at an event that turns out to be kept.
    effectRevision: { ...revision, sequence: Number.MAX_SAFE_INTEGER },
    effect,
  }));
  for (let first = 0; first < lost.length; first += REPLAY_BATCH) {
    const result = await reassertBatch(
      target.runner,
      target.partition,
      lost.slice(first, first + REPLAY_BATCH),
    );
    target.replayed = (target.replayed ?? 0) + result.replayed;
  }
}

async function replayForImports(target: Replay, lost: readonly JournalEvent[]): Promise<void> {
  const ended = await reassertImports(target, lost);
  if (ended > 0) target.replayed = (target.replayed ?? 0) + ended;
}
