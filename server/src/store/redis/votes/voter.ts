import { systemClock } from "../../../base/clock.js";
import type { Log } from "../../../base/log.js";
import { StateReporter } from "../../../base/state-reporter.js";
import type { Revision } from "../../../session/revision.js";
import {
  sendVote,
  type Tally,
  VOTE_INTERVAL_MS,
  VOTE_WINDOW_MS,
  type VoteRunner,
} from "../connection/vote-proofs.js";
import { codeOf, type JournalDirectory } from "../journal/journal-directory.js";
import { readVoteRecord, VoteFile } from "./vote-file.js";

/** The log messages for the statuses with which `vote_primary.lua` refuses a vote. */
const REFUSALS: Readonly<Record<string, string>> = {
  SUPERSEDED:
    "this Redis was superseded as primary, or has data from before the last failover. Point " +
    "COATCHECK_REDIS_URL at the current primary. If this Redis is to be used, run coatcheck restore",
  TAKEN:
    "another process or journal has voted under its name. If its journal was lost, it votes " +
    "again once both other voters are running. Otherwise give each instance its own COATCHECK_VOTER",
};

interface VoterOptions {
  /** The voter's name, from 0 to 2. */
  readonly voter: number;
  readonly directory: JournalDirectory | undefined;
  readonly log: Log;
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
  #file: VoteFile | undefined;

  constructor(options: VoterOptions) {
    const { voter, log } = options;
    this.#options = options;
    this.#report = new StateReporter(systemClock, ({ problem }) => {
      if (problem === undefined) log.info({ voter }, "This instance votes");
      else log.error({ voter }, `This instance cannot vote: ${problem}`);
    });
  }

  /** Reads the earlier votes. Rejects with a `RangeError` if the instance has no journal. */
  async start(): Promise<void> {
    const { directory, voter } = this.#options;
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
    const tally = await sendVote(runner, partition, {
      voter: this.#options.voter,
      generation,
      answer: probe,
      elected: file.saved.elected[partition] ?? 0,
      journal: file.saved.journal,
      started: this.#started,
      claim: silence?.generation === generation ? silence.claim : undefined,
    });
    if (tally.status === "OUTDATED") return;
    await file.raise("elected", partition, tally.elected).catch(reportDisk);
    this.#trackSilence(partition, tally);
    this.#recordProblem(partition, REFUSALS[tally.status]);
  }

  /** Prepares to take the name over once its holder has been silent for a window (P-135). */
  #trackSilence(partition: number, { status, generation, votedAtMs, probe }: Tally): void {
    const [silence, nowMs] = [this.#silences.get(partition), systemClock.monotonicMs()];
    if (status !== "TAKEN") {
      this.#silences.delete(partition);
    } else if (silence?.generation !== generation || silence.votedAtMs !== votedAtMs) {
      this.#silences.set(partition, { generation, votedAtMs, sinceMs: nowMs });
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
