import type { Clock } from "../../../base/clock.ts";
import type { Log } from "../../../base/log.ts";
import type { Revision } from "../../../session/revision.ts";
import type { PullResult } from "../../revocation-log.ts";
import type { StoreHealth } from "../../store-metrics.ts";
import type { StoreOptions } from "../../store.ts";
import type { ScriptRunner } from "../connection/script-runner.ts";
import type { TrustMode } from "../connection/trust-mode.ts";
import { JournalDirectory } from "../journal/journal-directory.ts";
import { Journal } from "../journal/journal.ts";
import { importLane } from "../journal/segment.ts";
import { JournalReplay } from "./journal-replay.ts";
import { LossReport } from "./loss-report.ts";
import { effectOf, reassertEvents } from "./replay-events.ts";
import { reassertRememberedImports } from "./replay-imports.ts";
import { LatestIncidents } from "./state/latest-incidents.ts";
import { PartitionState } from "./state/partition-state.ts";
import { RecentEvents } from "./state/recent-events.ts";
import { RecentImports } from "./state/recent-imports.ts";

/** The default of `rememberForMs`. Five minutes is meant to outlast a failover. */
const REMEMBER_FOR_MS = 300_000;

/** Pulls store the time every second, so data that is older by this many ms has lost writes. */
const LOST_TIME_MS = 2_000;

/** The result of a pull, and what else it read about the partition. */
export interface PullFindings {
  readonly result: PullResult;
  /** The stored deployment id, or an empty string if the pull did not ask for it. */
  readonly deploymentId: string;
  /**
   * The change that the pull detected in the log, such as "restored", or an empty string. The
   * header of `pull_revocations.lua` lists the values.
   */
  readonly found: string;
  /** The longest lifetime that a session in the partition was granted, in ms. */
  readonly lifetimeMs: number;
  /** Set if this pull was the first of any instance since Redis was restarted or promoted. */
  readonly restart: Restart | undefined;
}

/** The times, on the partition's clock, that show whether a restart lost writes. */
interface Restart {
  /** The latest time that is stored in the data. */
  readonly dataUntilMs: number;
  /** The time of this instance's previous pull, or undefined if there was none. */
  readonly pulledMs: number | undefined;
}

/** The sources from which lost events are replayed. */
export interface RepairSources {
  /**
   * How long this instance remembers events, so that it can replay them after a failover, in ms. 0
   * disables replay. @default 300_000
   */
  readonly rememberForMs?: number;
  /** The directory of this instance's revocation journal. @default no journal */
  readonly journalPath?: string | undefined;
  /** Journals to replay without writing to them. @default none */
  readonly otherJournals?: readonly JournalDirectory[];
}

interface RepairOptions extends RepairSources, StoreOptions {
  readonly namespace: string;
  readonly clock: Clock;
  readonly log: Log;
}

/**
 * Keeps copies of the revocations, import mappings and the incident mode, in memory and in the
 * optional journal, and writes them to Redis again after a failover or restore has lost them.
 */
export class LossRepair {
  readonly state: PartitionState;
  /** The directory of this instance's journal, if it has one. */
  readonly directory: JournalDirectory | undefined;
  readonly #clock: Clock;
  readonly #report: LossReport;
  readonly #journal: Journal | undefined;
  readonly #replay: JournalReplay | undefined;
  readonly #recorded = { lifetimeMs: 0, deploymentId: "" };
  /** The longest lifetime that this instance has granted. Only an event needs it on disk. */
  #grantedMs = 0;

  constructor(options: RepairOptions) {
    const { clock, log, namespace, journalPath: path, otherJournals = [] } = options;
    const directory = path === undefined ? undefined : new JournalDirectory(path, namespace);
    const journal =
      directory &&
      new Journal({
        ...{ directory, clock, log, bytesMax: options.journalBytesMax ?? Infinity },
        storeNowMs: () => this.state.now(),
        isReplaying: () => this.#replay?.isRunning === true,
      });
    this.directory = directory;
    this.#clock = clock;
    this.#journal = journal;
    const retentionMs = options.rememberForMs ?? REMEMBER_FOR_MS;
    const events = new RecentEvents({
      clock,
      retentionMs,
      capacity: options.logRetention,
      onNewEvent: (event) => {
        this.#retainFor(this.#grantedMs);
        journal?.append({ revision: event.revision, atMs: event.atMs, effect: effectOf(event) });
      },
    });
    const imports = new RecentImports({
      clock,
      retentionMs,
      onNewMapping: ({ revision, effect }) => {
        const lane = { ...revision, partition: importLane(revision.partition) };
        this.#retainFor(this.#grantedMs);
        journal?.append({ revision: lane, atMs: Math.ceil(this.state.now()), effect });
      },
    });
    const incidents = new LatestIncidents((partition, incident) => {
      journal?.updateState({ incidents: { [partition]: incident } });
    });
    this.state = new PartitionState(clock, events, {
      imports,
      incidents,
      keyring: options.keyring,
      waitForJournalFlush: journal?.flushed.bind(journal),
    });
    this.#report = new LossReport(clock, log);
    const directories = directory === undefined ? otherJournals : [directory, ...otherJournals];
    const onReplayed = this.#report.recordJournalReplay.bind(this.#report);
    if (directories.length > 0) {
      this.#replay = new JournalReplay({ directories, clock, log, onReplayed });
    }
  }

  /** Opens the journal. Rejects with a `RangeError` if its directory cannot be used. */
  async start(mode: TrustMode): Promise<void> {
    await this.#journal?.start();
    await this.#replay?.start(mode);
  }

  /**
   * Reports any evidence of a loss in the result of a pull, and updates the journal's state.
   * `isOwnPosition` is false if the pull started at a client's position.
   */
  recordPull(findings: PullFindings, isOwnPosition: boolean): void {
    const { result, found, restart, lifetimeMs, deploymentId } = findings;
    const { partition } = result.head;
    const isForked = result.verdict === "history-forked";
    if (isForked && !isOwnPosition) this.#report.recordClaim(result.head);
    if (found !== "" && found !== "begun") {
      this.#report.record(partition, found);
    } else if ((isForked && isOwnPosition) || hasLostTime(restart)) {
      this.#report.record(partition, "lost");
    } else if (restart !== undefined && restart.pulledMs === undefined) {
      // A journal that is complete from the time of the data shows whether a revocation is missing.
      const { sinceMs = Infinity, lossUntilMs = 0 } = this.#journal ?? {};
      const isCovered = Math.max(sinceMs, lossUntilMs) <= restart.dataUntilMs;
      if (!isCovered) this.#report.recordRestart(partition, restart.dataUntilMs);
    }
    this.#retainFor(lifetimeMs);
    if (deploymentId !== "" && deploymentId !== this.#recorded.deploymentId) {
      this.#recorded.deploymentId = deploymentId;
      this.#journal?.updateState({ deploymentIds: [deploymentId] });
    }
  }

  /** Notes a new session's lifetime, because the session may be revoked before the next pull. */
  recordGrant(lifetimeMs: number): void {
    this.#grantedMs = Math.max(this.#grantedMs, lifetimeMs);
  }

  #retainFor(lifetimeMs: number): void {
    if (lifetimeMs > this.#recorded.lifetimeMs) {
      this.#recorded.lifetimeMs = lifetimeMs;
      this.#journal?.updateState({ lifetimeMs });
    }
  }

  /** True if the log with this head is known to contain the effect of every copied event. */
  isRepaired(head: Revision): boolean {
    return (
      this.state.events.generationHasAllEvents(head) && this.#replay?.isApplied(head) !== false
    );
  }

  /**
   * Replays the events that the log with this head may lack. Events in memory go first, because
   * only they can name a subject to watchers.
   */
  async repair(runner: ScriptRunner, head: Revision): Promise<void> {
    if (this.state.events.generationHasAllEvents(head)) {
      await this.#replay?.apply(runner, head);
      return;
    }
    const { state } = this;
    const { partition } = head;
    const { generation } = state.lastSeenLog(partition);
    const lateArrivalCount = state.events.lateArrivalCount(partition);
    // Imports go first, because replaying the events marks the generation as repaired.
    const endedCount = await reassertRememberedImports({ runner, partition, generation });
    this.#report.recordReplay({ lost: 0, replayed: endedCount });
    // If more may have been lost meanwhile, the caller pulls and repairs again.
    if (generation !== state.lastSeenLog(partition).generation) return;
    if (lateArrivalCount !== state.events.lateArrivalCount(partition)) return;
    this.#report.recordReplay(await reassertEvents(runner, partition));
  }

  /** The Unix times at which the journal began, and after which a replay of it lacks no event. */
  coverage(): { readonly sinceMs: number; readonly lossUntilMs: number } {
    const { sinceMs = Infinity, lossUntilMs = 0 } = this.#journal ?? {};
    return { sinceMs, lossUntilMs: this.#replay?.hasSkipped === true ? Infinity : lossUntilMs };
  }

  health(): Pick<StoreHealth, "eventsLost" | "eventsReplayed" | "rollbackEvidence" | "journal"> {
    const { lost, replayed } = this.#report.totals;
    const { bytes = 0, isIncomplete = false } = this.#journal?.health() ?? {};
    const hasSkipped = this.#replay?.hasSkipped === true;
    const lossUntilMs = Math.min(this.coverage().lossUntilMs, this.#clock.wallMs());
    return {
      eventsLost: lost,
      eventsReplayed: replayed,
      rollbackEvidence: this.#report.evidence,
      journal: this.#replay && { bytes, isIncomplete: isIncomplete || hasSkipped, lossUntilMs },
    };
  }

  /** Writes the rest of the journal. */
  async close(): Promise<void> {
    await this.#journal?.close();
  }
}

function hasLostTime(restart: Restart | undefined): boolean {
  return restart?.pulledMs !== undefined && restart.pulledMs - restart.dataUntilMs > LOST_TIME_MS;
}
