import { L_MS } from "../configurations.ts";
import { type Moment, Run, type Step } from "./run.ts";

/*
 * Runs every combination of a few disturbances at the moments of two consecutive Syncs. Timers
 * drive this system, so the model enumerates runs and does not compare states.
 */

/** The first Sync is a unary call and the second a complete item, so these are in the short form. */
const DISTURBED_SYNCS = [3, 4];

/** Enough for the client to start over and to return to a stream. */
const SYNCS = 8;

/** The partition that changes. The lower one freezes, so that a misplaced bit renews it. */
const BUSY = 1;
const FROZEN = 0;

type Disturbances = Readonly<Record<string, Step["apply"]>>;

const AT_THE_AUTHORITY: Disturbances = {
  "a session is revoked": ({ log }) => log.append(BUSY),
  "a session is revoked, and the watch stream is first": ({ log, cache, watchListener }) => {
    const fromExclusive = log.head(BUSY);
    const through = log.append(BUSY);
    const applied = cache.partitions[BUSY]?.appliedRevision;
    if (applied?.generation !== through.generation || applied.sequence !== fromExclusive.sequence)
      return;
    watchListener?.onMessage({ kind: "progress", ranges: [{ fromExclusive, through }] });
  },
  "the log is trimmed beyond the client's position": ({ log }) => {
    log.appendMany(BUSY, 3);
  },
  "the store fails over": ({ log }) => {
    log.fork(BUSY, 0);
  },
  "incident mode halves L": (run) => {
    setIncident(run, L_MS / 2);
  },
  "incident mode stops caching": (run) => {
    setIncident(run, 0);
    run.mayLapse = true;
  },
  "the caller's tenants change": (run) => {
    run.tenant += "+";
    run.service.allow([run.tenant]);
    run.mayLapse = true;
  },
  "the store is replaced by another deployment's": (run) => {
    run.service.deploymentId += "+";
    run.failuresAllowed += 1;
    run.mayLapse = true;
  },
  "the instance drains": (run) => {
    run.drains += 1;
    run.service.drain().then(
      () => (run.drains -= 1),
      () => undefined,
    );
  },
};

const BEFORE_THE_REQUEST: Disturbances = {
  "a partition freezes": ({ log }) => log.held.add(FROZEN),
  "validations fill the instance's queue": ({ service }) => (service.isQueueFull = true),
  "a proxy starts to block new streams": ({ network }) => (network.blocksStreams = true),
};

const AFTER_THE_REQUEST: Disturbances = {
  "the previous response arrives again": (run) => {
    const { carrier } = run.network;
    if (carrier?.lastResponse !== undefined) carrier.deliver(carrier.lastResponse);
    run.failuresAllowed += 1;
  },
  "the stream stalls for good": (run) => {
    if (run.network.carrier !== undefined) run.network.carrier.isStalled = true;
    run.failuresAllowed += 1;
  },
};

const AT_THE_RESULT: Disturbances = {
  "the stream breaks, and the result arrives afterwards": (run) => {
    run.network.carrier?.cut();
    // The unary call cannot wait for a frozen partition again within the deadline.
    run.failuresAllowed += run.log.held.size;
  },
  "the result is delayed beyond its deadline": (run) => {
    run.network.carrier?.hold(L_MS / 4);
    run.failuresAllowed += 1;
  },
};

const MOMENTS: readonly (readonly [Moment, string, Disturbances])[] = [
  ["before", "before", { ...AT_THE_AUTHORITY, ...BEFORE_THE_REQUEST }],
  ["after", "after the request of", AFTER_THE_REQUEST],
  ["result", "at the result of", { ...AT_THE_AUTHORITY, ...AT_THE_RESULT }],
];

const STEPS: readonly Step[] = DISTURBED_SYNCS.flatMap((sync) =>
  MOMENTS.flatMap(([moment, when, disturbances]) =>
    Object.entries(disturbances).map(([what, apply]) => {
      return { name: `${when} Sync ${sync}, ${what}`, sync, moment, apply };
    }),
  ),
);

/** Incident mode only gets stricter, so the bound at a Sync's send time limits its lease. */
function setIncident({ log }: Run, boundMs: number): void {
  const maxStalenessMs = Math.min(boundMs, log.incident?.maxStalenessMs ?? L_MS);
  const stopCaching = maxStalenessMs === 0;
  log.incident = { maxStalenessMs, stopCaching, stopCreating: false, leftMs: 60_000 };
}

function* combinations(size: number, steps: readonly Step[]): Generator<readonly Step[]> {
  if (size === 0) yield [];
  for (const [index, step] of size === 0 ? [] : steps.entries()) {
    for (const rest of combinations(size - 1, steps.slice(index + 1))) yield [step, ...rest];
  }
}

/** Tries the smallest combinations first. A counterexample is its steps and its violation. */
export async function exploreSyncs(
  disturbances: number,
): Promise<{ readonly runs: number; readonly counterexample?: readonly string[] }> {
  let runs = 0;
  for (let size = 0; size <= disturbances; size += 1) {
    for (const steps of combinations(size, STEPS)) {
      runs += 1;
      const violation = await new Run(steps).violationWithin(SYNCS);
      if (violation !== undefined)
        return { runs, counterexample: [...steps.map(({ name }) => name), violation] };
    }
  }
  return { runs };
}
