import { systemClock } from "../../../base/clock.ts";
import { StateReporter } from "../../../base/state-reporter.ts";
import type { Revision } from "../../../session/revision.ts";
import {
  sendVote,
  type Tally,
  VOTE_INTERVAL_MS,
  VOTE_WINDOW_MS,
  type VoteRunner,
} from "../connection/vote-proofs.ts";
import { codeOf, type JournalDirectory } from "../journal/journal-directory.ts";
import { Failback, type FailbackOptions } from "./failback.ts";
import { readVoteRecord, VoteFile } from "./vote-file.ts";

const SUPERSEDED =
  "this Redis was superseded as primary, or has data from before the last failover. If another " +
  "Redis is the primary, point COATCHECK_REDIS_URL there. The voters";

/** The log messages for a taken name, and for what a failback waits for. */
const REFUSALS: Readonly<Record<string, string>> = {
  VOTERS:
    `${SUPERSEDED} can elect this one only if all three reach it and are upgraded. If one ` +
    "cannot, run coatcheck restore",
  JOURNALS:
    `${SUPERSEDED} do not elect this one, because their journals may lack revocations that it ` +
    "lacks too. To use it, run coatcheck restore, with --revoke-all if it refuses the journals",
  CONSENT:
    `${SUPERSEDED} elect this one within seconds if the Sentinels or the cluster have promoted it ` +
    "again (this needs +sentinel|master or +cluster|nodes). If a Redis operator program or a plain " +
    "endpoint chooses the primary instead, set COATCHECK_ALLOW_FAILBACK=1 on all three voters, " +
    "which then elect it after a minute. Otherwise run coatcheck restore",
  TAKEN:
    "another process or journal has voted under its name. If its journal was lost, it votes " +
    "again once both other voters are running. Otherwise give each instance its own COATCHECK_VOTER",
};

interface VoterOptions extends Omit<FailbackOptions, "clock"> {
  /** The voter's name, from 0 to 2. */
  readonly voter: number;
  readonly repair: {
    readonly directory: JournalDirectory | undefined;
    coverage(): { readonly sinceMs: number; readonly lossUntilMs: number };
  };
}

/** The latest probe that a pull has read, with the head of the log at that time. */
interface ReadProbe {
  readonly head: Revision;
  readonly probe: number;
}

/** The silence of the process that holds the voter's name. */
interface Silence {
  readonly generation: number;
  readonly votedAtMs: number;
  readonly sinceMs: number;
  /** True if the holder has voted since this process first found the name taken. */
  readonly wasHeard: boolean;
  /** A probe from after the holder's votes have expired. */
  claim?: number;
}

/** Answers the probes that this instance's pulls read (docs/protocol/votes.md). */
export class Voter {
  readonly #options: VoterOptions;
  readonly #report: StateReporter;
  readonly #started = Math.floor(systemClock.wallMs());
  readonly #latest = new Map<number, ReadProbe & { readonly atMs: number }>();
  readonly #voting = new Set<number>();
  readonly #silences = new Map<number, Silence>();
  readonly #problems = new Map<number, string>();
  /** For each partition, the monotonic time until which this voter expects to start voting. */
  readonly #joiningUntilMs = new Map<number, number>();
  readonly #failback: Failback;
  #file: VoteFile | undefined;

  constructor(options: VoterOptions) {
    const { voter, log } = options;
    this.#options = options;
    this.#failback = new Failback({ ...options, clock: systemClock });
    this.#report = new StateReporter(systemClock, ({ problem }) => {
      if (problem === undefined) log.info({ voter }, "This instance votes");
      else log.error({ voter }, `This instance cannot vote: ${problem}`);
    });
  }

  /** Reads the earlier votes. Rejects with a `RangeError` if the instance has no journal. */
  async start(): Promise<void> {
    const [{ voter }, { directory }] = [this.#options, this.#options.repair];
    if (directory === undefined) {
      throw new RangeError(
        "Cannot use COATCHECK_VOTER: a voter must remember its votes, so COATCHECK_JOURNAL_DIR " +
          "must be set to a directory that survives a restart",
      );
    }
    this.#file = new VoteFile(directory, voter, await readVoteRecord(directory, voter));
  }

  stop(): void {
    this.#report.stop();
    this.#file = undefined;
  }

  /** True if this voter is about to vote, so that a rollout must not stop another yet (P-146). */
  get isJoining(): boolean {
    return systemClock.monotonicMs() < Math.max(...this.#joiningUntilMs.values());
  }

  /** Returns the lowest generation in which this voter may still vote. */
  lowestGeneration(partition: number): number {
    return this.#file?.saved.voted[partition] ?? 0;
  }

  /** Votes in the background, if there is a new probe or a vote is due. The log must be repaired. */
  answer(runner: VoteRunner, read: ReadProbe): void {
    const { partition, generation } = read.head;
    const [latest, atMs] = [this.#latest.get(partition), systemClock.monotonicMs()];
    const isAnswered =
      latest?.head.generation === generation &&
      latest.probe >= read.probe &&
      atMs - latest.atMs < VOTE_INTERVAL_MS;
    if (this.#file === undefined || isAnswered || this.#voting.has(partition)) return;
    if (generation < this.lowestGeneration(partition)) return;
    this.#latest.set(partition, { ...read, atMs });
    if (latest === undefined) this.#joiningUntilMs.set(partition, atMs + VOTE_WINDOW_MS);
    this.#voting.add(partition);
    this.#vote(runner, this.#file, read)
      .finally(() => this.#voting.delete(partition))
      .catch(ignore);
  }

  async #vote(runner: VoteRunner, file: VoteFile, { head, probe }: ReadProbe): Promise<void> {
    const { partition, generation } = head;
    const reportDisk = this.#reportDisk.bind(this, partition);
    await file.raise("voted", partition, generation).catch(reportDisk);
    const silence = this.#silences.get(partition);
    const { sinceMs, lossUntilMs } = this.#options.repair.coverage();
    const epoch = this.#failback.epochIn(partition, generation);
    const tally = await sendVote(runner, partition, {
      voter: this.#options.voter,
      generation,
      answer: probe,
      elected: file.saved.elected[partition] ?? 0,
      journal: file.saved.journal,
      started: this.#started,
      claim: silence?.generation === generation ? silence.claim : undefined,
      since: sinceMs,
      loss: Math.min(lossUntilMs, Number.MAX_SAFE_INTEGER),
      consents: this.#failback.consents(partition, generation, file.saved.epoch[partition] ?? 0),
    });
    if (tally.status === "OUTDATED") return;
    await file.raise("elected", partition, tally.elected).catch(reportDisk);
    this.#trackSilence(partition, tally);
    this.#trackJoining(partition, tally);
    this.#failback.record(partition, tally);
    this.#recordProblem(
      partition,
      REFUSALS[tally.status === "SUPERSEDED" ? tally.failback : tally.status],
    );
    // The epoch was read between two votes in one generation, so it belongs to this primary.
    if (tally.status === "VOTED" && epoch !== undefined) await file.set("epoch", partition, epoch);
  }

  /** If the holder runs or another voter does not, waiting would block a rollout for ever. */
  #trackJoining(partition: number, { votedAtMs, othersVotedAtMs }: Tally): void {
    const isSilent =
      this.#silences.get(partition)?.wasHeard === false ||
      othersVotedAtMs > votedAtMs + 2 * VOTE_INTERVAL_MS;
    const untilMs = systemClock.monotonicMs() + VOTE_WINDOW_MS;
    this.#joiningUntilMs.set(partition, isSilent && othersVotedAtMs > 0 ? untilMs : -Infinity);
  }

  /** Prepares to take the name over once its holder has been silent for a window (P-135). */
  #trackSilence(partition: number, { status, generation, votedAtMs, probe }: Tally): void {
    const [silence, nowMs] = [this.#silences.get(partition), systemClock.monotonicMs()];
    if (status !== "TAKEN") {
      this.#silences.delete(partition);
    } else if (silence?.generation !== generation || silence.votedAtMs !== votedAtMs) {
      const wasHeard = silence !== undefined && (silence.wasHeard || silence.votedAtMs < votedAtMs);
      this.#silences.set(partition, { generation, votedAtMs, sinceMs: nowMs, wasHeard });
    } else if (nowMs - silence.sinceMs > VOTE_WINDOW_MS + VOTE_INTERVAL_MS) {
      silence.claim ??= probe;
    }
  }

  #reportDisk(partition: number, error: unknown): never {
    this.#recordProblem(partition, `COATCHECK_JOURNAL_DIR cannot be written (${codeOf(error)})`);
    throw error;
  }

  #recordProblem(partition: number, problem: string | undefined): void {
    if (problem === undefined) this.#problems.delete(partition);
    else this.#problems.set(partition, problem);
    this.#report.record([...this.#problems.values()][0]);
  }
}

function ignore(): void {
  // The next pull repeats the vote, and `AvailabilityLog` reports the failures of Redis.
}
