import { systemClock } from "../../../base/clock.ts";
import type { KeySpace } from "../scripts/keys.ts";
import { type Reply, ReplyList } from "../scripts/reply.ts";
import type { ScriptCall } from "../scripts/script-loader.ts";
import { type Prober, type ProofMethod, USABLE_WINDOW } from "./primary-proofs.ts";

/*
 * Trusts a primary for a window from the time of a probe that two of the three voters have read and
 * answered, in the same log generation (docs/protocol/votes.md).
 */

/** The longest time for which a replaced primary's replies are still trusted, in ms. */
export const VOTE_WINDOW_MS = 5_000;

/** The interval between probes, in ms. Each probe collects the answers to the previous one. */
export const VOTE_INTERVAL_MS = 1_000;

/** A voter's pull waits for a proof too, and a longer wait would delay the vote that follows it. */
const WAIT_MAX_MS = 300;

/** The least time between two probes, in ms, so that a lack of votes adds little load. */
const PROBE_GAP_MS = 140;

/** A vote, as the header of `vote_primary.lua` describes it. */
interface Vote {
  readonly voter: number;
  readonly generation: number;
  readonly answer: number;
  readonly elected: number;
  readonly journal: string;
  readonly started: number;
  readonly claim: number | undefined;
  readonly since: number;
  readonly loss: number;
  readonly consents: boolean;
}

/** The reply of `vote_primary.lua`. */
export interface Tally {
  readonly status: string;
  readonly generation: number;
  readonly probe: number;
  /** The latest probe that a majority has answered in this generation. */
  readonly answered: number;
  readonly elected: number;
  /** The time of the previous vote under the voter's name. */
  readonly votedAtMs: number;
  /** If the name is taken: the time until which both other voters have voted, or 0 if one stopped. */
  readonly othersVotedAtMs: number;
  /** What a failback waits for, or an empty string if no voter finds this primary superseded. */
  readonly failback: string;
  /** If the log has missed an election: the time at which two voters last voted here. Else 0. */
  readonly majorityAtMs: number;
}

/** The part of a `ScriptRunner` that probes and votes use. */
export interface VoteRunner {
  readonly keys: KeySpace;
  send(
    name: "vote_primary",
    call: ScriptCall & { readonly partition: number; readonly attempt: string },
  ): Promise<Reply>;
}

/** Sends a vote, or a probe if there is none. */
export async function sendVote(runner: VoteRunner, partition: number, vote?: Vote): Promise<Tally> {
  const reply = new ReplyList(
    await runner.send("vote_primary", {
      partition,
      attempt: "vote on the primary",
      keys: [runner.keys.head(partition)],
      args: [JSON.stringify(vote ?? {})],
    }),
  );
  return {
    status: reply.text(0),
    generation: reply.number(1),
    probe: reply.number(2),
    answered: reply.number(3),
    elected: reply.number(4),
    votedAtMs: reply.number(5),
    othersVotedAtMs: reply.number(6),
    failback: reply.text(7),
    majorityAtMs: reply.number(8),
  };
}

/** The probes of the last window, by partition. */
type RecentProbes = Map<number, readonly (Tally & { readonly sentAtMs: number })[]>;

/**
 * Each partition has its own proof, because it has its own generation. A generation exists on one
 * primary only, so a probe stays usable after a reconnect.
 */
export function voteProofs(runner: VoteRunner): ProofMethod {
  const recent: RecentProbes = new Map();
  return {
    isPerPartition: true,
    timeoutMs: WAIT_MAX_MS,
    gapMs: PROBE_GAP_MS,
    createProber: (partition) => new VoteProber(runner, partition, recent),
  };
}

class VoteProber implements Prober {
  readonly missing = "NOVOTES";
  readonly intervalMs = VOTE_INTERVAL_MS;
  untilMs = -Infinity;
  readonly #runner: VoteRunner;
  readonly #partition: number;
  readonly #recent: RecentProbes;
  #sentAtMs = -Infinity;

  constructor(runner: VoteRunner, partition: number, recent: RecentProbes) {
    this.#runner = runner;
    this.#partition = partition;
    this.#recent = recent;
  }

  /** Never rejects, so that probing goes on while a pull opens a new generation. */
  async probe(): Promise<void> {
    const sentAtMs = systemClock.monotonicMs();
    if (sentAtMs - this.#sentAtMs < PROBE_GAP_MS - 1) return;
    this.#sentAtMs = sentAtMs;
    const tally = await sendVote(this.#runner, this.#partition).catch(() => undefined);
    if (tally === undefined) return;
    const open = (this.#recent.get(this.#partition) ?? []).filter(
      (probe) =>
        probe.generation === tally.generation && sentAtMs - probe.sentAtMs < VOTE_WINDOW_MS,
    );
    const proven = open.findLast(({ probe }) => probe <= tally.answered);
    if (proven !== undefined) this.untilMs = proven.sentAtMs + VOTE_WINDOW_MS * USABLE_WINDOW;
    this.#recent.set(this.#partition, [...open, { ...tally, sentAtMs }]);
  }
}
