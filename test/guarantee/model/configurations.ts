import type { CacheLimits } from "#client/cache/validation-cache.ts";

import type { Scope } from "./budget.ts";
import { UNLIMITED } from "./components/fingerprint.ts";
import { modelSession, type ModelSession } from "./components/sessions.ts";

/** The staleness bound L that the authority grants, in ms. */
export const L_MS = 3_000;

/** A small system whose states are explored exhaustively. */
export interface Configuration {
  readonly name: string;
  /** Sessions in the same partition have the same subject. */
  readonly sessions: readonly ModelSession[];
  readonly scope: Scope;
  /** The larger limits for `npm run suite -- model`. */
  readonly deepScope: Partial<Scope>;
  readonly tickMs: number;
  /** Longer than any run, or L in a configuration without failovers. */
  readonly lifetimeMs: number;
  readonly isCold: boolean;
  readonly isStreaming: boolean;
  /** Overrides the cache's size limits, to force evictions. */
  readonly cacheLimits: Partial<CacheLimits>;
  /** The number of events per partition in the log, and in the instance's ring buffer. */
  readonly retention: number;
  readonly ringCapacity: number;
  /** If true, the completion of a pull is a separate action. */
  readonly arePullsSlow: boolean;
  /** If true, one instance stays with the old primary after a failover, and serves Syncs. */
  readonly hasStranded: boolean;
}

const COAT = modelSession("coat", 0);
const HAT = modelSession("hat", 0);
const GLOVE = modelSession("glove", 0, { isLate: true });
const SCARF = modelSession("scarf", 1);

const BASE_SCOPE: Scope = {
  logins: 0,
  revocations: 0,
  logouts: 0,
  changes: 0,
  grants: 0,
  failovers: 0,
  replays: 0,
  validations: 1,
  cuts: 0,
  syncs: 1,
  streams: 0,
  ticks: 2,
};

const DEFAULTS: Omit<Configuration, "name" | "sessions" | "scope" | "deepScope"> = {
  tickMs: L_MS,
  lifetimeMs: 12 * 3_600_000,
  isCold: false,
  isStreaming: false,
  cacheLimits: {},
  retention: UNLIMITED,
  ringCapacity: UNLIMITED,
  arePullsSlow: false,
  hasStranded: false,
};

/** Together they cover every pair of the features in `features.ts`. The smallest come first. */
export const CONFIGURATIONS: readonly Configuration[] = [
  {
    ...DEFAULTS,
    name: "ticks of half the staleness bound",
    sessions: [COAT],
    scope: { ...BASE_SCOPE, revocations: 1, syncs: 2, ticks: 4 },
    deepScope: { validations: 2 },
    tickMs: L_MS / 2,
    lifetimeMs: L_MS,
  },
  {
    ...DEFAULTS,
    name: "more changes than the cache holds, and reordered responses",
    sessions: [COAT, HAT],
    scope: { ...BASE_SCOPE, changes: 2, validations: 2, syncs: 0, ticks: 0 },
    deepScope: { syncs: 1 },
    isStreaming: true,
    cacheLimits: { changedSessionsMax: 1 },
  },
  {
    ...DEFAULTS,
    name: "responses out of order on a validation stream that breaks",
    sessions: [COAT, HAT],
    scope: { ...BASE_SCOPE, revocations: 1, validations: 2, cuts: 1, syncs: 0 },
    deepScope: { syncs: 1 },
  },
  {
    ...DEFAULTS,
    name: "a request that is resent after a change",
    sessions: [COAT],
    scope: {
      ...BASE_SCOPE,
      revocations: 1,
      changes: 1,
      validations: 2,
      cuts: 1,
      syncs: 0,
      ticks: 1,
    },
    deepScope: { cuts: 2, syncs: 1 },
    isStreaming: true,
  },
  {
    ...DEFAULTS,
    name: "more cutoffs than the cache holds",
    sessions: [COAT, HAT, SCARF],
    scope: { ...BASE_SCOPE, logouts: 2, ticks: 0 },
    deepScope: { ticks: 2 },
    isStreaming: true,
    cacheLimits: { cutoffsMax: 1 },
  },
  {
    ...DEFAULTS,
    name: "revocations that are lost and replayed in two partitions",
    sessions: [COAT, SCARF],
    scope: { ...BASE_SCOPE, revocations: 2, failovers: 1, replays: 1, validations: 0 },
    deepScope: { validations: 1 },
  },
  {
    ...DEFAULTS,
    name: "failover, eviction and a change of L in two partitions",
    sessions: [COAT, SCARF],
    scope: {
      ...BASE_SCOPE,
      revocations: 2,
      grants: 1,
      failovers: 1,
      replays: 1,
      validations: 0,
      syncs: 0,
      ticks: 0,
    },
    deepScope: { validations: 1, syncs: 1 },
    isStreaming: true,
    cacheLimits: { tombstonesMax: 1 },
  },
  {
    ...DEFAULTS,
    name: "a cutoff that is replayed after the next one was lost",
    sessions: [COAT],
    scope: {
      ...BASE_SCOPE,
      logouts: 2,
      failovers: 2,
      replays: 1,
      validations: 0,
      syncs: 0,
      streams: 1,
      ticks: 0,
    },
    deepScope: { validations: 1 },
  },
  {
    ...DEFAULTS,
    name: "an instance that stays with a replaced primary",
    sessions: [COAT],
    scope: { ...BASE_SCOPE, revocations: 1, failovers: 1, syncs: 2 },
    deepScope: { validations: 2 },
    hasStranded: true,
  },
  {
    ...DEFAULTS,
    name: "a cold client",
    sessions: [COAT],
    scope: { ...BASE_SCOPE, revocations: 1, syncs: 2, streams: 1 },
    deepScope: { validations: 2 },
    isCold: true,
  },
  {
    ...DEFAULTS,
    name: "cutoffs that are lost, and replayed or not",
    sessions: [COAT, GLOVE],
    scope: { ...BASE_SCOPE, logins: 1, logouts: 2, failovers: 1, replays: 1, syncs: 0, ticks: 0 },
    deepScope: { syncs: 1 },
    isStreaming: true,
  },
  {
    ...DEFAULTS,
    name: "a log that is trimmed",
    sessions: [COAT, HAT],
    scope: { ...BASE_SCOPE, revocations: 2, changes: 1, validations: 0, streams: 1 },
    deepScope: { validations: 1 },
    retention: 1,
    ringCapacity: 1,
  },
  {
    ...DEFAULTS,
    name: "a slow store",
    sessions: [COAT],
    scope: { ...BASE_SCOPE, revocations: 1, changes: 1, syncs: 2 },
    deepScope: { validations: 2 },
    arePullsSlow: true,
  },
  {
    ...DEFAULTS,
    name: "a cutoff and a change of L",
    sessions: [COAT, HAT],
    scope: { ...BASE_SCOPE, logouts: 1, grants: 1 },
    deepScope: { syncs: 2 },
    isStreaming: true,
  },
  {
    ...DEFAULTS,
    name: "more revocations than the cache holds",
    sessions: [COAT, HAT],
    scope: { ...BASE_SCOPE, revocations: 2, streams: 1 },
    deepScope: { syncs: 2 },
    isStreaming: true,
    cacheLimits: { tombstonesMax: 1 },
  },
];
