import { sleep, systemClock } from "../../base/clock.ts";
import { randomBase62 } from "../../base/random.ts";
import { PARTITION_COUNT } from "../../session/partition.ts";
import type { Revision } from "../../session/revision.ts";
import { StoreUnavailableError } from "../store-error.ts";
import type { Replication, Store } from "../store.ts";
import { parseRedisUrl } from "./connection/redis-url.ts";
import { TrustMode } from "./connection/trust-mode.ts";
import { INSPECTION_TIMEOUT_MS, withClient } from "./connection/with-client.ts";
import { defectsOf } from "./journal/defects.ts";
import { codeOf, JournalDirectory, type JournalScan } from "./journal/journal-directory.ts";
import { createRedisStore, type RedisStoreOptions } from "./redis-store.ts";
import { isInData, readRestoredData, type RestoredData } from "./restored-data.ts";
import { createKeySpace } from "./scripts/keys.ts";
import { overrideElections, VOTERS } from "./votes/elections.ts";
import { readVoteRecord } from "./votes/vote-file.ts";

/*
 * Makes a restored Redis safe to serve from, without a running authority: it applies revocation
 * journals, or revokes every session.
 */

/** The stored time lags by up to a second, and comes from another clock than a journal's. */
const CLOCK_TOLERANCE_MS = 2_000;

const DEFECTS_NAMED_MAX = 3;

const PARTITIONS = Array.from({ length: PARTITION_COUNT }, (_, partition) => partition);

/** The Redis to repair, with the limits of the authority that will use it. */
export interface RestoreOptions extends Omit<RedisStoreOptions, "clock"> {
  readonly namespace: string;
}

interface RestoreResult {
  /** The number of revocations that Redis lacked and that still had an effect. */
  readonly revocations: number;
  readonly replication: Replication;
}

/** The repair cannot make this Redis safe. */
export class RestoreError extends Error {
  override readonly name = "RestoreError";
  /** True if the journals lack events, so that only revoking every session is safe. */
  readonly isIncomplete: boolean;

  constructor(message: string, isIncomplete = false) {
    super(message);
    this.isIncomplete = isIncomplete;
  }
}

/**
 * Applies journals, and also returns the time of each one's newest event, or 0. If they may lack an
 * event that the data lacks too, or are of another deployment, it changes nothing.
 */
export async function applyJournals(
  options: RestoreOptions,
  paths: readonly string[],
): Promise<RestoreResult & { readonly newestEventsMs: readonly number[] }> {
  const data = await readData(options);
  const otherJournals = paths.map((path) => new JournalDirectory(path, options.namespace));
  const defects: string[] = [];
  const newestEventsMs: number[] = [];
  let sinceMs = Infinity;
  let highest = 0;
  for (const directory of otherJournals) {
    const scan = await scanJournal(directory, data);
    const expiredMs = systemClock.wallMs() - Math.max(scan.state.lifetimeMs, data.lifetimeMs);
    const markers = new Map([...scan.markers].filter(([, atMs]) => atMs >= expiredMs));
    const found = defectsOf({ ...scan, markers }, systemClock.wallMs())
      .filter((defect) => !isInData(defect, data))
      .map(({ text }) => text);
    if (scan.state.sinceMs === Infinity) found.push("no journal file has any content");
    defects.push(
      ...found.slice(0, DEFECTS_NAMED_MAX).map((defect) => `in ${directory.path}, ${defect}`),
    );
    newestEventsMs.push(scan.segments.reduce((latest, each) => Math.max(latest, each.newestMs), 0));
    sinceMs = Math.min(sinceMs, scan.state.sinceMs);
    highest = Math.max(highest, await highestGeneration(directory, scan));
  }
  if (defects.length === 0 && sinceMs > data.untilMs + CLOCK_TOLERANCE_MS) {
    defects.push(
      `the oldest journal began at ${new Date(sinceMs).toISOString()}, after the backup of ` +
        new Date(data.untilMs).toISOString(),
    );
  }
  if (defects.length > 0) throw new RestoreError(defects.join("; "), true);
  const lowestGeneration = generationAbove(highest, data);
  const restored = await withStore(
    { ...options, otherJournals, lowestGeneration },
    async (store, partition) => {
      const { head } = await store.log.pull(partition, undefined, 1);
      if (store.health().journal?.isIncomplete === true) {
        throw new RestoreError("a journal file became unreadable while it was being applied", true);
      }
      return head;
    },
  );
  return { ...restored, newestEventsMs };
}

export async function revokeEverything(options: RestoreOptions): Promise<Replication> {
  const lowestGeneration = generationAbove(0, await readData(options));
  const eventId = randomBase62(22);
  const { replication } = await withStore(
    { ...options, lowestGeneration },
    async (store, partition) => {
      const result = await store.sessions.revokeScope({
        partition,
        scope: { kind: "all" },
        cause: {
          reason: "security-policy",
          initiatingEntity: "admin",
          reasonAdmin: "Redis was restored from a backup",
          reasonUser: "",
        },
        request: undefined,
        eventId: `${eventId}.${partition}`,
        audit: { method: "coatcheck.v1.AdminService/RevokeAllSessions", caller: "coatcheck" },
      });
      if (result.kind !== "revoked") throw new RestoreError(`Redis responded with ${result.kind}`);
      return result.revision;
    },
  );
  return replication;
}

async function readData({ url, credentials, namespace }: RestoreOptions): Promise<RestoredData> {
  const data = await withClient(parseRedisUrl(url), credentials, (client) =>
    readRestoredData(client, createKeySpace(namespace)),
  );
  if (data === undefined) {
    throw new RestoreError(
      `Redis has no Coatcheck data in the namespace ${namespace} - check COATCHECK_REDIS_URL and ` +
        'COATCHECK_NAMESPACE. Note that Redis ignores dump.rdb if it starts with "appendonly yes"',
    );
  }
  return data;
}

async function scanJournal(
  directory: JournalDirectory,
  { deploymentId }: RestoredData,
): Promise<JournalScan> {
  const scan = await directory.scan().catch(codeOf);
  if (typeof scan === "string") {
    throw new RestoreError(`Cannot read the journal directory ${directory.path} (${scan})`);
  }
  if (scan.segments.length + scan.unreadable.length + scan.markers.size === 0) {
    throw new RestoreError(`${directory.path} contains no revocation journal of this namespace`);
  }
  const { deploymentIds } = scan.state;
  if (deploymentId !== "" && deploymentIds.length > 0 && !deploymentIds.includes(deploymentId)) {
    throw new RestoreError(
      `The journal in ${directory.path} belongs to another deployment than the data in this Redis`,
    );
  }
  return scan;
}

/** Only voters need a new generation, which gives every watcher a gap. */
function generationAbove(highest: number, { hasElection }: RestoredData): number {
  return hasElection ? Math.max(highest + 1, systemClock.wallMs() * 1_000) : 0;
}

/** Returns the highest generation in which a journal has an event or a vote. */
async function highestGeneration(directory: JournalDirectory, scan: JournalScan): Promise<number> {
  const records = await Promise.all(VOTERS.map((voter) => readVoteRecord(directory, voter))).catch(
    (error: unknown) => {
      throw error instanceof RangeError ? new RestoreError(error.message) : error;
    },
  );
  return scan.segments
    .flatMap(({ latest }) => latest)
    .reduce(
      (highest, { generation }) => Math.max(highest, generation),
      Math.max(...records.flatMap(({ voted }) => voted)),
    );
}

/**
 * Runs `repair` in every partition. It then lets the voters vote for this Redis,
 * and waits until the Redis replicas have the revisions.
 */
async function withStore(
  options: RestoreOptions,
  repair: (store: Store, partition: number) => Promise<Revision>,
): Promise<RestoreResult> {
  const store = createRedisStore({
    ...options,
    // It needs no vote, and where the instances vote it needs no Redis replica either.
    ...(options.needsVotes === true && options.replicas?.required !== 0 && { replicas: undefined }),
    voter: undefined,
    needsVotes: false,
    clock: systemClock,
    commandTimeoutMs: INSPECTION_TIMEOUT_MS,
    reapIntervalMs: 0,
    // An unsafe setting is a reason not to serve sessions, but no reason not to revoke them.
    dangerousRedis: true,
  });
  try {
    await store.start();
    const revisions = await Promise.all(
      PARTITIONS.map((partition) => onceConnected(() => repair(store, partition))),
    );
    const target = parseRedisUrl(options.url);
    await withClient(target, options.credentials, (client) =>
      overrideElections(client, createKeySpace(options.namespace), new TrustMode(target, options)),
    );
    const replication = await store.replicate(revisions, INSPECTION_TIMEOUT_MS);
    return { revocations: store.health().eventsReplayed, replication };
  } finally {
    await store.close();
  }
}

/** Repeats a step that Redis did not apply, because a store starts before it has connected. */
async function onceConnected(step: () => Promise<Revision>): Promise<Revision> {
  const endsAtMs = systemClock.monotonicMs() + INSPECTION_TIMEOUT_MS;
  for (;;) {
    try {
      return await step();
    } catch (error) {
      const isUnapplied = error instanceof StoreUnavailableError && error.applied === "no";
      if (!isUnapplied || systemClock.monotonicMs() > endsAtMs) throw error;
      await sleep(50);
    }
  }
}
