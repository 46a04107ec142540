import type { CacheLimits } from "#client/cache/validation-cache.js";

import type { Scope } from "./budget.js";
import { ROOMY } from "./components/fingerprint.js";
import { type ModelSession, modelSession } from "./components/sessions.js";

/** The staleness bound L that the authority grants, in ms. */
export const L_MS = 3_000;

/** One small world in which everything is tried. */
export interface Configuration {
  readonly name: string;
  /** Two of one partition are of one subject. */
  readonly sessions: readonly ModelSession[];
  readonly scope: Scope;
  /** Things that there are more of when there is time: `npm run test:model`. */
  readonly deeper: Partial<Scope>;
  /** The time of one step of the clocks, in ms. */
  readonly stepMs: number;
  /** The time for which a session lives, in ms: all of a run, or L where nothing fails over. */
  readonly lifeMs: number;
  /** True: the client begins without a position and without an entry. */
  readonly isCold: boolean;
  /** True: the client begins with a stream open. */
  readonly isStreaming: boolean;
  /** The records that the client has room for, of the kinds that it may have to forget. */
  readonly room: Partial<CacheLimits>;
  /** The events of a partition that are kept in the log, and in the memory of the replica. */
  readonly retention: number;
  readonly ringCapacity: number;
  /** True: the store takes its time to answer a pull. */
  readonly arePullsSlow: boolean;
  /** True: after a failover one replica stays with the replaced primary, and answers Syncs. */
  readonly hasStranded: boolean;
}

const COAT = modelSession("coat", 0);
const HAT = modelSession("hat", 0);
const GLOVE = modelSession("glove", 0, { isLate: true });
const SCARF = modelSession("scarf", 1);

const QUIET: Scope = {
  logins: 0,
  revocations: 0,
  logouts: 0,
  changes: 0,
  grants: 0,
  failovers: 0,
  reassertions: 0,
  questions: 1,
  cuts: 0,
  syncs: 1,
  streams: 0,
  steps: 2,
};

const PLAIN: Omit<Configuration, "name" | "sessions" | "scope" | "deeper"> = {
  stepMs: L_MS,
  lifeMs: 12 * 3_600_000,
  isCold: false,
  isStreaming: false,
  room: {},
  retention: ROOMY,
  ringCapacity: ROOMY,
  arePullsSlow: false,
  hasStranded: false,
};

/** Together they have each pair of features in a run, see `features.ts`. The small ones come first. */
export const CONFIGURATIONS: readonly Configuration[] = [
  {
    ...PLAIN,
    name: "half an L at a time",
    sessions: [COAT],
    scope: { ...QUIET, revocations: 1, syncs: 2, steps: 4 },
    deeper: { questions: 2 },
    stepMs: L_MS / 2,
    lifeMs: L_MS,
  },
  {
    ...PLAIN,
    name: "more changes than the client remembers, and answers that cross",
    sessions: [COAT, HAT],
    scope: { ...QUIET, changes: 2, questions: 2, syncs: 0, steps: 0 },
    deeper: { syncs: 1 },
    isStreaming: true,
    room: { marksMax: 1 },
  },
  {
    ...PLAIN,
    name: "responses out of order on a validation stream that breaks",
    sessions: [COAT, HAT],
    scope: { ...QUIET, revocations: 1, questions: 2, cuts: 1, syncs: 0 },
    deeper: { syncs: 1 },
  },
  {
    ...PLAIN,
    name: "a request that is written again after a change",
    sessions: [COAT],
    scope: { ...QUIET, revocations: 1, changes: 1, questions: 2, cuts: 1, syncs: 0, steps: 1 },
    deeper: { cuts: 2, syncs: 1 },
    isStreaming: true,
  },
  {
    ...PLAIN,
    name: "more cutoffs than the client remembers",
    sessions: [COAT, HAT, SCARF],
    scope: { ...QUIET, logouts: 2, steps: 0 },
    deeper: { steps: 2 },
    isStreaming: true,
    room: { cutoffsMax: 1 },
  },
  {
    ...PLAIN,
    name: "ends that are lost and said again in two partitions",
    sessions: [COAT, SCARF],
    scope: { ...QUIET, revocations: 2, failovers: 1, reassertions: 1, questions: 0 },
    deeper: { questions: 1 },
  },
  {
    ...PLAIN,
    name: "failover, forgetting and a change of L in two partitions",
    sessions: [COAT, SCARF],
    scope: {
      ...QUIET,
      revocations: 2,
      grants: 1,
      failovers: 1,
      reassertions: 1,
      questions: 0,
      syncs: 0,
      steps: 0,
    },
    deeper: { questions: 1, syncs: 1 },
    isStreaming: true,
    room: { tombstonesMax: 1 },
  },
  {
    ...PLAIN,
    name: "a cutoff that is said again after the next one was lost",
    sessions: [COAT],
    scope: {
      ...QUIET,
      logouts: 2,
      failovers: 2,
      reassertions: 1,
      questions: 0,
      syncs: 0,
      streams: 1,
      steps: 0,
    },
    deeper: { questions: 1 },
  },
  {
    ...PLAIN,
    name: "a replica that stays with a replaced primary",
    sessions: [COAT],
    scope: { ...QUIET, revocations: 1, failovers: 1, syncs: 2 },
    deeper: { questions: 2 },
    hasStranded: true,
  },
  {
    ...PLAIN,
    name: "a client that begins",
    sessions: [COAT],
    scope: { ...QUIET, revocations: 1, syncs: 2, streams: 1 },
    deeper: { questions: 2 },
    isCold: true,
  },
  {
    ...PLAIN,
    name: "cutoffs that are lost, and said again or not",
    sessions: [COAT, GLOVE],
    scope: { ...QUIET, logins: 1, logouts: 2, failovers: 1, reassertions: 1, syncs: 0, steps: 0 },
    deeper: { syncs: 1 },
    isStreaming: true,
  },
  {
    ...PLAIN,
    name: "a log that is trimmed",
    sessions: [COAT, HAT],
    scope: { ...QUIET, revocations: 2, changes: 1, questions: 0, streams: 1 },
    deeper: { questions: 1 },
    retention: 1,
    ringCapacity: 1,
  },
  {
    ...PLAIN,
    name: "a store that takes its time",
    sessions: [COAT],
    scope: { ...QUIET, revocations: 1, changes: 1, syncs: 2 },
    deeper: { questions: 2 },
    arePullsSlow: true,
  },
  {
    ...PLAIN,
    name: "a cutoff and a change of L",
    sessions: [COAT, HAT],
    scope: { ...QUIET, logouts: 1, grants: 1 },
    deeper: { syncs: 2 },
    isStreaming: true,
  },
  {
    ...PLAIN,
    name: "more ends than the client remembers",
    sessions: [COAT, HAT],
    scope: { ...QUIET, revocations: 2, streams: 1 },
    deeper: { syncs: 2 },
    isStreaming: true,
    room: { tombstonesMax: 1 },
  },
];
