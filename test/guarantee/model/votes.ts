/*
 * An abstract model of the vote in one partition. It runs no product code. Time passes only in
 * steps of W, and a voter's message can arrive at any later time, on any primary.
 *
 * It has three voters, an instance that does not vote, and up to three failovers or failbacks.
 * Replicas lag, clocks are wrong, voters restart, run release 483b531e or lose journals, and votes
 * arrive late, twice or at another primary. It checks these properties:
 *
 * 1. Once a generation has been trusted, no later probe gets a majority in a lower one.
 * 2. Once a primary has been trusted, no later probe gets a majority on an older one, unless that
 *    was promoted again.
 * 3. A promoted replica is never refused as superseded while it is the newest primary.
 * 4. A failback keeps every logout that two voters have read, or one whose journal still exists.
 *
 * The model also assumes that a promoted replica starts with data in which all three voters have
 * voted. It leaves out `coatcheck restore`, a Redis that restarts with older data or none, copies
 * of a journal, two simultaneous processes with one name, and failbacks behind a plain endpoint.
 */

/** The rules of the protocol, and its assumptions. A search can switch one off. */
export type Condition =
  | "a vote answers only the probes that its voter has read"
  | "the highest voted generation is on disk"
  | "a vote counts only in its own generation"
  | "a superseded primary refuses votes"
  | "only the holder of a name votes"
  | "a primary is elected only once"
  | "an answer counts only if its voter has stored the election"
  | "at most one journal is lost at a time"
  | "a replaced journal is not used again"
  | "every name has a holder before a failover"
  | "a restarted primary does not look promoted"
  | "a promoted primary is elected before the next failover"
  | "a failback needs a newer epoch"
  | "a failback needs all three voters"
  | "a failback needs undamaged journals"
  | "a failback needs two journals that are older than the data"
  | "a voter of 483b531e does not consent to a failback"
  | "a non-voter replays while a failback waits";

export const ACTIONS = [
  ...(["probe", "vote", "voteSlowly", "deliver", "wait"] as const),
  ...(["replicate", "promote", "reopen", "restart", "loseJournal", "findJournal"] as const),
  ...(["logOut", "logOutAtNonVoter", "failBack", "damageJournal", "downgrade"] as const),
];

export interface Step {
  readonly action: (typeof ACTIONS)[number];
  readonly name: 0 | 1 | 2;
  /** In order of promotion. A number that is too high selects the newest primary. */
  readonly primary: number;
  /** Selects a delayed message, or the error of a clock. */
  readonly choice: number;
}

interface Logout {
  readonly primary: number;
  /** The journals that had it before the next failover. */
  readonly readers: Set<Journal>;
  readonly isByNonVoter: boolean;
}

interface Journal {
  readonly name: number;
  readonly logouts: Set<Logout>;
  isDamaged?: boolean;
  readonly id: number;
  voted: number;
  elected: number;
  hasHeldName: boolean;
}

interface Voter {
  readonly journal: Journal;
  readonly startOrder: number;
  readonly startedAt: number;
  /** The probe that both other names must answer before this process takes its name over. */
  claim?: Probe;
  isReleased?: boolean;
}

interface Probe {
  readonly primary: number;
  readonly generation: number;
  readonly number: number;
  /** The highest generation and the newest primary that had been trusted when it was sent. */
  readonly trusted: World["trusted"];
}

interface Vote {
  readonly name: Step["name"];
  readonly voter: Voter;
  readonly generation: number;
  readonly answer: number;
  readonly elected: number;
  readonly takesOver: boolean;
  /** True if the voter agrees to elect a superseded primary. */
  readonly consents: boolean;
}

type Answer = Pick<Vote, "generation" | "answer">;

interface Log {
  /** It is also the epoch in which the Sentinels named this node. */
  primary: number;
  /** From a failback until the election: the number that the node had before. */
  formerly?: number | undefined;
  readonly logouts: Set<Logout>;
  generation: number;
  counter: number;
  elected: number;
  /** True from a promotion until the election. */
  isPromoted: boolean;
  /** These four are indexed by name. Each vote is also a presence. */
  readonly holders: (Voter | undefined)[];
  readonly votes: (Answer | undefined)[];
  readonly presences: (Answer | undefined)[];
  readonly consents: (Vote | undefined)[];
}

const PRIMARIES_MAX = 4;
const MAJORITY = 2;

export class World {
  trusted = { generation: 1, primary: 0 };
  violation: string | undefined;
  takeovers = 0;
  failbacks = 0;
  readonly #logouts: Logout[] = [];
  readonly #without: Condition | undefined;
  readonly #voters: [Voter, Voter, Voter];
  readonly #replaced: (Journal | undefined)[] = [];
  /** The newest primary comes first. */
  readonly #logs: [Log, ...Log[]];
  readonly #generations = new Set([1]);
  readonly #delayed: Vote[] = [];
  #replica: Log;
  /** The probes that were sent less than W ago. */
  #probes: Probe[] = [];
  #now = 0;
  #ids = 0;

  constructor(without?: Condition) {
    this.#without = without;
    const known = { voted: 1, elected: 1, hasHeldName: true };
    this.#voters = [
      this.#start({ id: -1, name: 0, logouts: new Set(), ...known }),
      this.#start({ id: -2, name: 1, logouts: new Set(), ...known }),
      this.#start({ id: -3, name: 2, logouts: new Set(), ...known }),
    ];
    const holders = this.#voters.slice(
      0,
      this.#has("every name has a holder before a failover") ? 3 : 2,
    );
    const log = { primary: 0, generation: 1, counter: 0, elected: 1, isPromoted: false };
    this.#logs = [{ ...log, holders, votes: [], presences: [], consents: [], logouts: new Set() }];
    this.#replica = copyOf(this.#logs[0]);
  }

  wait(): void {
    this.#now += 1;
    this.#probes = [];
  }

  replicate(): void {
    this.#replica = copyOf(this.#logs[0]);
  }

  /** The old primary keeps running. The new one starts with the data of the last `replicate`. */
  promote({ choice }: Step): void {
    if (this.#logs.length === PRIMARIES_MAX) return;
    const isEarly = this.#logs[0].isPromoted;
    if (isEarly && this.#has("a promoted primary is elected before the next failover")) return;
    const log = { ...copyOf(this.#replica), primary: this.#logs.length, isPromoted: true };
    this.#logs.unshift(log);
    this.#open(log, log.generation + choice);
  }

  /** The Sentinels promote a replaced primary, which has its old data and does not look promoted. */
  failBack(step: Step): void {
    const [log, [newest]] = [this.#logOf(step), this.#logs];
    const isEarly = this.trusted.primary !== newest.primary;
    if (log === newest || isEarly || this.#logs.length === PRIMARIES_MAX) return;
    log.formerly ??= log.primary;
    log.primary = this.#logs.length;
    this.#logs.unshift(log);
    this.#open(log, log.generation + step.choice);
  }

  logOut({ name }: Step): void {
    if (this.#logOut(false)) this.#exchange(this.#logs[0], this.#voters[name].journal);
  }

  logOutAtNonVoter(): void {
    this.#logOut(true);
  }

  damageJournal({ name }: Step): void {
    this.#voters[name].journal.isDamaged = true;
    this.#voters[name].journal.logouts.clear();
  }

  /** The voter runs 483b531e until it restarts. That release replays, but tests nothing. */
  downgrade({ name }: Step): void {
    this.#voters[name].isReleased = true;
  }

  /** A restart of Redis, or a lone instance, opens a generation. */
  reopen(step: Step): void {
    const log = this.#logOf(step);
    log.isPromoted ||= !this.#has("a restarted primary does not look promoted");
    this.#open(log, log.generation + step.choice);
  }

  restart({ name }: Step): void {
    const { journal } = this.#voters[name];
    if (!this.#has("the highest voted generation is on disk")) journal.voted = 0;
    this.#voters[name] = this.#start(journal);
  }

  loseJournal({ name }: Step): void {
    const isAnyLost = this.#voters.some(({ journal }) => !journal.hasHeldName);
    if (isAnyLost && this.#has("at most one journal is lost at a time")) return;
    this.#replaced[name] = this.#voters[name].journal;
    const empty = { voted: 0, elected: 0, hasHeldName: false, logouts: new Set<Logout>() };
    this.#voters[name] = this.#start({ id: this.#ids, name, ...empty });
  }

  findJournal({ name }: Step): void {
    const journal = this.#replaced[name];
    if (journal === undefined || this.#has("a replaced journal is not used again")) return;
    this.#replaced[name] = this.#voters[name].journal;
    this.#voters[name] = this.#start(journal);
  }

  probe(step: Step): Probe {
    const log = this.#logOf(step);
    log.counter += 1;
    const { primary, generation, counter: number } = log;
    const probe = { primary, generation, number, trusted: this.trusted };
    this.#probes.push(probe);
    return probe;
  }

  /** A voter reads a log and sends its vote. Returns nothing if it had to open a generation. */
  #read(step: Step): Vote | undefined {
    const { name, choice } = step;
    const log = this.#logOf(step);
    const voter = this.#voters[name];
    const { journal, claim } = voter;
    if (journal.voted > log.generation) {
      this.#open(log, journal.voted + choice);
      return undefined;
    }
    const { generation, counter: answer } = log;
    journal.voted = generation;
    this.#exchange(log, journal);
    const isClaimed = claim?.generation === generation;
    if (!isClaimed && !isHolder(log, name, voter) && this.#now > voter.startedAt)
      voter.claim = this.probe(step);
    const others = log.presences.filter((_, other) => other !== name);
    const takesOver = isClaimed && this.#hasMajority(others, claim);
    const consents = this.#consents(log, voter);
    return { name, voter, generation, answer, elected: journal.elected, takesOver, consents };
  }

  #logOut(isByNonVoter: boolean): boolean {
    const [{ primary, logouts }] = this.#logs;
    if (primary !== this.trusted.primary) return false;
    const logout = { primary, isByNonVoter, readers: new Set<Journal>() };
    this.#logouts.push(logout);
    logouts.add(logout);
    return true;
  }

  /** A voter replays its journal. It copies only the latest logout, as if it had been down before. */
  #exchange(log: Log, journal: Journal): void {
    const latest = [...log.logouts].at(-1);
    if (latest !== undefined) journal.logouts.add(latest);
    if (latest?.primary === this.#logs[0].primary) latest.readers.add(journal);
    for (const logout of journal.logouts) log.logouts.add(logout);
  }

  /** Outdated Sentinels can name any node, but only in an epoch in which it was the primary. */
  #consents(log: Log, { journal, isReleased }: Voter): boolean {
    if (isReleased === true)
      return !this.#has("a voter of 483b531e does not consent to a failback");
    if (journal.isDamaged === true && this.#has("a failback needs undamaged journals"))
      return false;
    return log === this.#logs[0] || !this.#has("a failback needs a newer epoch");
  }

  #electAgain(log: Log): void {
    const votes = log.consents.flatMap((vote) =>
      vote?.consents === true && vote.generation === log.generation ? [vote] : [],
    );
    const older = votes.filter(({ name, voter }) => log.holders[name]?.journal === voter.journal);
    if (
      log.isPromoted ||
      votes.every(({ elected }) => elected <= log.elected) ||
      votes.length < (this.#has("a failback needs all three voters") ? 3 : 2) ||
      older.length <
        (this.#has("a failback needs two journals that are older than the data") ? 2 : 1)
    ) {
      return;
    }
    const { formerly = Infinity, primary: epoch } = log;
    for (const logout of this.#logouts.filter(
      ({ primary }) => primary > formerly && primary < epoch,
    )) {
      if (!log.logouts.has(logout) && this.#mustSurvive(logout))
        this.violation = "a logout is undone";
    }
    Object.assign(log, { elected: log.generation, formerly: undefined });
    this.failbacks += 1;
  }

  /** True if two voters have read the logout, or one whose journal still exists. */
  #mustSurvive({ readers, isByNonVoter }: Logout): boolean {
    return (
      new Set([...readers].map(({ name }) => name)).size >= MAJORITY ||
      this.#voters.some(({ journal }) => readers.has(journal)) ||
      (isByNonVoter && !this.#has("a non-voter replays while a failback waits"))
    );
  }

  /** The vote arrives at once, and the voter stores the election in the reply. */
  vote(step: Step): void {
    const log = this.#logOf(step);
    const vote = this.#read(step);
    this.#receive(log, vote);
    if (vote === undefined || log.isPromoted) return;
    vote.voter.journal.elected = Math.max(vote.elected, log.elected);
  }

  voteSlowly(step: Step): void {
    const vote = this.#read(step);
    if (vote !== undefined) this.#delayed.push(vote);
  }

  /** The message stays in flight, so it can arrive again. */
  deliver(step: Step): void {
    this.#receive(this.#logOf(step), this.#delayed.at(-1 - step.choice));
  }

  /** The Redis script. */
  #receive(log: Log, vote: Vote | undefined): void {
    if (vote === undefined) return;
    const { name, voter, generation, elected } = vote;
    if (generation !== log.generation && this.#has("a vote counts only in its own generation"))
      return;
    log.consents[name] = vote;
    this.#electAgain(log);
    if (
      elected > log.elected &&
      !log.isPromoted &&
      this.#has("a superseded primary refuses votes")
    ) {
      if (log === this.#logs[0] && log.formerly === undefined)
        this.violation = "the newest primary is superseded";
      return;
    }
    const answer = this.#has("a vote answers only the probes that its voter has read")
      ? vote.answer
      : log.counter;
    const presence = { generation: log.generation, answer };
    log.presences[name] = presence;
    if (!isHolder(log, name, voter) && this.#has("only the holder of a name votes")) {
      if (!vote.takesOver) return;
      this.takeovers += 1;
    }
    log.holders[name] = voter;
    voter.journal.hasHeldName = true;
    const hasStoredElection = !log.isPromoted && elected >= log.elected;
    const counts =
      hasStoredElection || !this.#has("an answer counts only if its voter has stored the election");
    log.votes[name] = counts ? presence : { ...presence, answer: 0 };
    const mayElect = log.isPromoted || !this.#has("a primary is elected only once");
    if (mayElect && this.#hasMajority(log.votes, { generation: log.generation, number: 0 })) {
      log.elected = log.generation;
      log.isPromoted = false;
    }
    for (const probe of this.#probes) if (this.#hasMajority(log.votes, probe)) this.#trust(probe);
  }

  #trust({ generation, primary, trusted }: Probe): void {
    if (primary < trusted.primary) this.violation = "an old primary is trusted again";
    else if (generation < trusted.generation) this.violation = "a lower generation is trusted";
    this.trusted = {
      generation: Math.max(generation, this.trusted.generation),
      primary: Math.max(primary, this.trusted.primary),
    };
  }

  #hasMajority(votes: Log["votes"], probe: Pick<Probe, "generation" | "number">): boolean {
    const answers = votes.filter(
      (vote) => vote?.generation === probe.generation && vote.answer >= probe.number,
    );
    return answers.length >= MAJORITY;
  }

  /** A generation is unique, but it can be lower than another primary's. */
  #open(log: Log, above: number): void {
    log.generation = above + 1;
    while (this.#generations.has(log.generation)) log.generation += 1;
    this.#generations.add(log.generation);
  }

  #start(journal: Journal): Voter {
    this.#ids += 1;
    return { journal, startOrder: this.#ids, startedAt: this.#now };
  }

  #logOf({ primary }: Step): Log {
    return this.#logs[this.#logs.length - 1 - primary] ?? this.#logs[0];
  }

  #has(condition: Condition): boolean {
    return condition !== this.#without;
  }
}

function isHolder({ holders }: Log, name: Step["name"], voter: Voter): boolean {
  const holder = holders[name] ?? voter;
  return holder.journal.id === voter.journal.id && holder.startOrder <= voter.startOrder;
}

function copyOf(log: Log): Log {
  const { holders, votes, presences } = log;
  const lists = { holders: [...holders], votes: [...votes], presences: [...presences] };
  return { ...log, ...lists, consents: [], formerly: undefined, logouts: new Set(log.logouts) };
}
