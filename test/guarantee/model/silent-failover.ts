/*
 * An abstract model of one partition behind a proxy that moves connections to another primary
 * without closing them. It runs no product code. Each write affects a session of its own.
 *
 * A failover takes the data back to any snapshot, even of an abandoned timeline. Three instances
 * crash and restart with or without a journal, and two caches move between them. It checks these
 * properties:
 *
 * 1. No logout stays undone if a running instance, or its journal, has seen it.
 * 2. After quiescence, no cache accepts a session that is revoked in Redis.
 * 3. A rotation that Redis has retained is never replayed.
 * 4. Without evidence of a loss, a timeline gets at most one generation a minute, and none after
 *    quiescence.
 *
 * Further traces show the unnoticed losses of docs/protocol/enterprise.md, and that signed sessions
 * would extend them to new caches. The model leaves out cutoffs, the limits on observations, the
 * one-second exception and the longer waits of P-157, two primaries that serve at once, the expiry
 * of remembered events, the stored progress of a journal's replay, and single validations by a
 * cache.
 */

export type Rule =
  | "a new process marker opens a generation"
  | "a pull checks observations"
  | "a pull carries all observations"
  | "a pull clears only the observations that it carried"
  | "an observation names the exact time of its entry"
  | "a lost generation sets the mark"
  | "the mark covers all earlier generations"
  | "an existing mark opens no generation"
  | "the journal supplies observations"
  | "every journaled event is an observation"
  | "all events of a marked generation are candidates"
  | "a replay compares event ids"
  | "a replay observes the newest event that it skips"
  | "a start or a gap requests a generation"
  | "Redis stores the request"
  | "the instance repeats the request"
  | "a request waits for a minute";

export const ACTIONS = [
  ...(["logOut", "rotate", "pull", "sync", "pause", "advance", "resume", "wait"] as const),
  ...(["snapshot", "failOver", "returnTo", "changeMarker", "gap", "setClockBack"] as const),
  ...(["crash", "restart", "loseJournal", "trim"] as const),
];

export interface Step {
  /** Random runs take only `ACTIONS`, because the authority signs nothing in this mode (P-160). */
  readonly action: (typeof ACTIONS)[number] | "sign" | "startCache" | "present";
  readonly name: 0 | 1 | 2;
  /** Selects a snapshot, a message in flight or a cache. */
  readonly choice: number;
}

export type Violation = "logout undone" | "stale cache" | "rotation replayed" | "extra generation";

type Revision = Readonly<{ generation: number; sequence: number }>;
type Observation = Revision & Readonly<{ time: number; entryTime: number | undefined }>;
/** A logout's id is its session's number, and a rotation's id is the negative of that. */
type Entry = Observation & { readonly id: number };
type Feed = Revision & { readonly log: readonly Entry[] };

interface Data extends Feed {
  readonly forks: readonly Revision[];
  readonly marks: readonly number[];
  /** The number of trimmed entries. They stay in `log`, which also stands for the sessions. */
  readonly trimmed: number;
  readonly marker: number;
  readonly openedAt: number;
  readonly isRequested: boolean;
}

const MINUTE = 60_000;
const FORKS_MAX = 16;
const ORIGIN = { generation: 1, sequence: 0 };
const NAMES = [0, 1, 2] as const;

class Instance {
  known: Revision = ORIGIN;
  feed: Feed = { ...ORIGIN, log: [] };
  observations: Observation[] = [];
  /** `effect` is the entry's revision or, after a replay, the head at that time. */
  readonly memory = new Map<number, { entry: Entry; effect: Observation }>();
  /** The events of this process, and those of each earlier process with the same journal. */
  readonly journal: Entry[] = [];
  earlierRuns: Entry[][] = [];
  /** Only a generation that opens after the time `at` serves the request. */
  request: { at: number } | undefined;
  replayedIn = 1;
  lateReplies = 0;
  isUp = true;
  isPaused = false;
}

export class World {
  readonly violations = new Set<Violation>();
  readonly reached = new Set<"mark" | "replay" | "trim" | "same time" | "lost observer">();
  /** True if no start or gap followed the last crash, so a cache may be the only observer. */
  #hasLostObserver = false;
  readonly #without: readonly Rule[];
  readonly #instances: Record<Step["name"], Instance>;
  readonly #caches: Feed[] = [0, 1].map(() => ({ ...ORIGIN, log: [] }));
  /** Each cache's first position in its generation. It has no tombstones up to there. */
  readonly #floors: Revision[] = [ORIGIN, ORIGIN];
  #signed: Feed | undefined;
  readonly #inFlight: (() => void)[] = [];
  #data: Data = {
    ...{ ...ORIGIN, log: [], forks: [], marks: [] },
    ...{ trimmed: 0, marker: 0, openedAt: 0, isRequested: false },
  };
  /** Each snapshot comes last in a list of its ancestors. */
  #ancestors = [this.#data];
  readonly #snapshots = [this.#ancestors];
  #marker = 0;
  #now = 0;
  #clockError = 0;
  #ids = 1;
  #mayHaveEvidence = false;

  constructor(without: readonly Rule[]) {
    this.#without = without;
    this.#instances = [new Instance(), new Instance(), new Instance()] as const;
  }

  wait(): void {
    this.#now += MINUTE;
  }

  setClockBack(): void {
    this.#clockError += 1_000;
  }

  trim(): void {
    this.#update({ trimmed: this.#data.log.length });
    this.reached.add("trim");
  }

  snapshot(): void {
    this.#ancestors = [...this.#ancestors, this.#data];
    this.#snapshots.push(this.#ancestors);
  }

  /** Loses the end of the current timeline, quickly and without a change of the marker. */
  failOver({ choice }: Step): void {
    this.#load(this.#ancestors.slice(0, choice + 1));
  }

  /** Also reaches abandoned timelines, as a return to a primary that has retained its data does. */
  returnTo({ choice }: Step): void {
    this.#load(this.#snapshots[choice] ?? this.#ancestors);
  }

  changeMarker(): void {
    this.#marker = this.#ids += 1;
    this.#mayHaveEvidence = true;
  }

  gap(): void {
    for (const name of NAMES) this.#instances[name].request = { at: this.#now };
    this.#hasLostObserver = false;
  }

  /** The instance's calls and replies stay in flight until `advance` or `resume`. */
  pause({ name }: Step): void {
    this.#instances[name].isPaused = true;
  }

  advance({ choice }: Pick<Step, "choice">): void {
    this.#inFlight.splice(choice % this.#inFlight.length, 1)[0]?.();
  }

  resume(): void {
    for (const name of NAMES) this.#instances[name].isPaused = false;
    while (this.#inFlight.length > 0) this.advance({ choice: 0 });
  }

  crash({ name }: Step): void {
    this.#instances[name].isUp = false;
    this.#hasLostObserver = true;
  }

  restart({ name }: Pick<Step, "name">): void {
    const { earlierRuns, journal } = this.#instances[name];
    this.#start(name, [...earlierRuns, journal]);
  }

  loseJournal({ name }: Step): void {
    this.#start(name, []);
  }

  logOut({ name }: Step): void {
    this.#write(this.#instances[name], (this.#ids += 1));
  }

  rotate({ name }: Step): void {
    this.#write(this.#instances[name], -(this.#ids += 1));
  }

  /** A cache accepts each session without a logout in its `log`. A reset validates all again. */
  sync({ name, choice }: Omit<Step, "action">): void {
    const [instance, cache] = [this.#instances[name], this.#caches[choice % 2]];
    if (!instance.isUp || cache === undefined) return;
    this.#caches[choice % 2] = follow(cache, instance.feed);
    if (instance.feed.generation > cache.generation) this.#floors[choice % 2] = instance.feed;
  }

  /** Replaces a cache with a new one, which validates every session. */
  startCache({ name, choice }: Step): void {
    const { feed } = this.#instances[name];
    [this.#caches[choice % 2], this.#floors[choice % 2]] = [feed, feed];
  }

  /** Signs every session that has no logout yet. */
  sign(): void {
    this.#signed = this.#data;
  }

  /** A cache takes the signed sessions that pass P-62 and P-63, unless it has their tombstones. */
  present({ choice }: Step): void {
    const [cache, floor] = [this.#caches[choice % 2], this.#floors[choice % 2] ?? ORIGIN];
    const signed = this.#signed;
    if (!cache || signed?.generation !== cache.generation || compare(signed, floor) < 0) return;
    const log = cache.log.filter(
      (entry) => compare(entry, floor) > 0 || !lacksLogout(signed.log, [entry]),
    );
    this.#caches[choice % 2] = { ...cache, log };
  }

  pull({ name }: Pick<Step, "name">): void {
    const instance = this.#instances[name];
    const { known, request, feed, observations } = instance;
    const carried = this.#has("a pull carries all observations")
      ? observations
      : highest(observations);
    this.#send(instance, () => {
      this.#pullScript(known, carried, request);
      const [data, head] = [this.#data, this.#observe()];
      const readable = this.#isBeyondFork(feed) ? [] : data.log.slice(data.trimmed);
      return () => {
        instance.observations = this.#has("a pull clears only the observations that it carried")
          ? instance.observations.filter((each) => !observations.includes(each))
          : [];
        receive(instance, head, after(feed, readable));
        instance.feed = follow(instance.feed, data);
        if (request !== undefined && request === instance.request) {
          if (this.#now - request.at > 2 * MINUTE || !this.#has("the instance repeats the request"))
            instance.request = undefined;
        }
        if (instance.replayedIn !== instance.known.generation) this.#replay(instance);
      };
    });
  }

  /** Lets the running instances become quiescent, and checks the properties. */
  finish(): void {
    this.resume();
    if (this.#hasLostObserver) this.reached.add("lost observer");
    const running = NAMES.filter((name) => this.#instances[name].isUp);
    const poll = (): void => {
      for (const choice of [0, 1, 0, 1]) {
        for (const name of running) this.pull({ name });
        for (const name of running) this.sync({ name, choice });
      }
      this.wait();
    };
    for (let minute = 0; minute < 3; minute += 1) poll();
    const { log, generation } = this.#data;
    for (const { journal, earlierRuns } of running.map((name) => this.#instances[name]))
      if (lacksLogout(log, journal.concat(...earlierRuns))) this.violations.add("logout undone");
    if (running.length > 0 && this.#caches.some((cache) => lacksLogout(cache.log, log)))
      this.violations.add("stale cache");
    poll();
    if (this.#data.generation !== generation) this.violations.add("extra generation");
    // A journal can be evidence at one start, but not at every start.
    for (const mayHaveEvidence of [this.#mayHaveEvidence, false]) {
      this.#mayHaveEvidence = mayHaveEvidence;
      for (const name of running) this.restart({ name });
      for (const name of running) this.pull({ name });
    }
  }

  #pullScript(known: Revision, carried: Observation[], request: Instance["request"]): void {
    const observations = this.#has("a pull checks observations") ? carried : [];
    const { generation, sequence, forks, openedAt } = this.#data;
    const marks = observations.flatMap((each) => this.#findReused(each));
    const hasEvidence =
      this.#hasNewMarker() ||
      after(this.#data, [known, ...observations]).length > 0 ||
      marks.some(
        (each) => !this.#isMarked(each) || !this.#has("an existing mark opens no generation"),
      );
    const asks = request !== undefined && openedAt <= request.at;
    const isRequested =
      this.#data.isRequested || (asks && this.#has("a start or a gap requests a generation"));
    const isEarly = this.#now - openedAt < MINUTE;
    if (!hasEvidence && (!isRequested || (isEarly && this.#has("a request waits for a minute")))) {
      this.#update({ isRequested: isRequested && this.#has("Redis stores the request") });
      return;
    }
    if (hasEvidence ? !this.#mayHaveEvidence : isEarly) this.violations.add("extra generation");
    if (marks.length > 0) this.reached.add("mark");
    this.#update({
      ...{ generation: (this.#ids += 1), sequence: 0, marker: this.#marker },
      ...{ openedAt: this.#now, isRequested: false, marks: [...this.#data.marks, ...marks] },
      forks: [...forks, { generation, sequence }].slice(-FORKS_MAX),
    });
  }

  /** Returns the generation to mark, if any. */
  #findReused(seen: Observation): number[] {
    const entry = this.#entryAtOrBefore(seen);
    if (entry === undefined) return [];
    const differs = this.#has("an observation names the exact time of its entry")
      ? entry.time !== seen.entryTime
      : entry.time > seen.time;
    const isLost = this.#isBeyondFork({ generation: seen.generation, sequence: 0 });
    const isOnlyShorter = compare(entry, seen) < 0 && entry.time < (seen.entryTime ?? 0);
    return (differs && !isOnlyShorter) || (isLost && this.#has("a lost generation sets the mark"))
      ? [entry.generation]
      : [];
  }

  #replay(instance: Instance): void {
    const { known, lateReplies, memory, earlierRuns } = instance;
    // The current journal is left out, so that the memory must suffice for an instance without one.
    const journaled = earlierRuns.flat().map((entry) => ({ entry, effect: entry }));
    const events: { entry: Entry; effect: Observation }[] = [...memory.values(), ...journaled];
    this.#send(instance, () => {
      if (this.#refuses(known)) return undefined;
      const candidates = events.filter(({ effect }) => this.#isCandidate(effect));
      const appended = candidates.flatMap(({ entry }) => this.#replayIfLost(entry));
      const head = this.#observe();
      const skipped = [...memory.values()].filter((each) => !candidates.includes(each));
      const newest = skipped.filter(({ effect }) =>
        skipped.every(
          (other) =>
            other.effect.generation !== effect.generation || compare(other.effect, effect) <= 0,
        ),
      );
      return () => {
        if (this.#has("a replay observes the newest event that it skips"))
          instance.observations = [...instance.observations, ...newest.map(({ effect }) => effect)];
        receive(instance, head, appended);
        for (const event of candidates) event.effect = head;
        if (lateReplies === instance.lateReplies) instance.replayedIn = head.generation;
      };
    });
  }

  #replayIfLost(entry: Entry): Entry[] {
    const { log } = this.#data;
    const isReplaced =
      !this.#has("a replay compares event ids") ||
      (this.#entryAtOrBefore(entry) ?? entry).id !== entry.id;
    const isLost = this.#isBeyondFork(entry) || (this.#isCandidate(entry) && isReplaced);
    if (!isLost || log.some(({ id }) => id === Math.abs(entry.id))) return [];
    if (log.includes(entry)) this.violations.add("rotation replayed");
    this.reached.add("replay");
    return [this.#append(Math.abs(entry.id))];
  }

  #isCandidate(revision: Revision): boolean {
    if (this.#isBeyondFork(revision)) return true;
    const isMarked = this.#isMarked(revision.generation);
    return isMarked && this.#has("all events of a marked generation are candidates");
  }

  #isMarked(generation: number): boolean {
    const coversEarlier = this.#has("the mark covers all earlier generations");
    return this.#data.marks.some((mark) =>
      coversEarlier ? mark >= generation : mark === generation,
    );
  }

  /** As in `kept.lua`, a generation that is older than a full list of forks counts as complete. */
  #isBeyondFork({ generation, sequence }: Revision): boolean {
    const ends = [...this.#data.forks, this.#data];
    if (ends.length > FORKS_MAX && ends.every((end) => end.generation > generation)) return false;
    return sequence > (ends.find((end) => end.generation === generation)?.sequence ?? -1);
  }

  #entryAtOrBefore(revision: Revision): Entry | undefined {
    const { log, trimmed } = this.#data;
    return log.findLast((entry, index) => index >= trimmed && compare(entry, revision) <= 0);
  }

  #write(instance: Instance, id: number): void {
    const { known, replayedIn } = instance;
    this.#send(instance, () => {
      if (replayedIn !== known.generation || this.#refuses(known)) return undefined;
      const entry = this.#append(id);
      return () => {
        receive(instance, entry, [entry]);
      };
    });
  }

  /** The script returns the handler of its reply, unless it refuses. It can outlive its caller. */
  #send(instance: Instance, script: () => (() => void) | undefined): void {
    const transmit = (message: () => void): void => {
      if (instance.isPaused) this.#inFlight.push(message);
      else message();
    };
    if (!instance.isUp) return;
    transmit(() => {
      this.#now += 1;
      const onReply = script();
      transmit(() => {
        if (instance.isUp) onReply?.();
      });
    });
  }

  #refuses(known: Revision): boolean {
    const { generation, sequence } = this.#data;
    return generation !== known.generation || sequence < known.sequence || this.#hasNewMarker();
  }

  #hasNewMarker(): boolean {
    return (
      this.#data.marker !== this.#marker && this.#has("a new process marker opens a generation")
    );
  }

  #append(id: number): Entry {
    const { generation, sequence, time } = this.#observe();
    if (time > this.#now - this.#clockError) this.reached.add("same time");
    const entry = { generation, sequence: sequence + 1, time, entryTime: time, id };
    this.#update({ sequence: entry.sequence, log: [...this.#data.log, entry] });
    return entry;
  }

  /** The partition's time stands still while the clock is behind the last entry. */
  #observe(): Observation {
    const { generation, sequence, log } = this.#data;
    const entryTime = log.at(-1)?.time;
    const time = Math.max(this.#now - this.#clockError, entryTime ?? -Infinity);
    return { generation, sequence, time, entryTime };
  }

  #start(name: Step["name"], earlierRuns: Entry[][]): void {
    const runs = this.#has("the journal supplies observations") ? earlierRuns : [];
    const observations = runs.flatMap((run) =>
      this.#has("every journaled event is an observation")
        ? run
        : run.flatMap((one) => highest(run.filter((each) => each.generation === one.generation))),
    );
    this.#instances[name].isUp = false;
    const state = { earlierRuns, observations, request: { at: this.#now }, replayedIn: 0 };
    this.#instances[name] = Object.assign(new Instance(), state);
    this.#hasLostObserver = false;
  }

  #load(ancestors: Data[]): void {
    this.#ancestors = ancestors;
    this.#data = ancestors.at(-1) ?? this.#data;
    this.#marker = this.#data.marker;
    this.#mayHaveEvidence = true;
  }

  #update(change: Partial<Data>): void {
    this.#data = { ...this.#data, ...change };
  }

  #has(rule: Rule): boolean {
    return !this.#without.includes(rule);
  }
}

function receive(instance: Instance, head: Observation, entries: readonly Entry[]): void {
  instance.observations = [...instance.observations, head];
  if (compare(head, instance.known) > 0) instance.known = head;
  for (const entry of entries) {
    if (!instance.memory.has(entry.id)) instance.journal.push(entry);
    instance.memory.set(entry.id, { entry, effect: entry });
  }
  if (head.generation === instance.known.generation) return;
  instance.lateReplies += 1;
  instance.replayedIn = 0;
}

/** Skips the entries up to the reader's position, and starts afresh in a new generation. */
function follow(reader: Feed, source: Feed): Feed {
  if (compare(source, reader) <= 0) return reader;
  if (source.generation > reader.generation) return source;
  return { ...source, log: [...reader.log, ...after(reader, source.log)] };
}

function lacksLogout(log: readonly Entry[], expected: readonly Entry[]): boolean {
  return expected.some(({ id }) => id > 0 && !log.some((entry) => entry.id === id));
}

function after<Item extends Revision>(position: Revision, items: readonly Item[]): Item[] {
  return items.filter((item) => compare(item, position) > 0);
}

function highest(observations: readonly Observation[]): Observation[] {
  return observations.toSorted(compare).slice(-1);
}

function compare(one: Revision, other: Revision): number {
  const order = one.generation - other.generation;
  return order === 0 ? one.sequence - other.sequence : order;
}
