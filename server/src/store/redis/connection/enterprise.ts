import { type Clock, systemClock, waitWithDeadline } from "../../../base/clock.ts";
import { PARTITION_COUNT, partitionAt } from "../../../session/partition.ts";
import { compareRevisions, type Revision } from "../../../session/revision.ts";
import { StoreUnavailableError } from "../../store-error.ts";
import type { KeySpace } from "../scripts/keys.ts";
import type { Reply } from "../scripts/reply.ts";
import {
  callScript,
  primariesOf,
  type ScriptCall,
  type ScriptClient,
  type ScriptName,
} from "../scripts/script-loader.ts";
import { shareNext } from "./epochs.ts";

/** A longer time between two pulls of a partition is a gap, in ms. */
export const GAP_MS = 1_000;

/** Pulls report a gap for this many ms, because another failover can lose the stored request. */
const GAP_REPORTED_MS = 120_000;

/** The most revisions from replies that wait for a partition's next pull. */
const OBSERVED_MAX = 4_000;

const READING_INTERVAL_MS = 250;

/** The age in ms from which a script waits for a new memory reading. No revocation waits. */
const READING_AGE_MAX_MS: Partial<Record<ScriptName, number>> = {
  ...{ create_session: 1_000, rotate_session: 1_000, update_session: 1_000 },
  ...{ evict_sessions: 0, measure_memory: 0, measure_partition: 0 },
};

/** A revision, and the time of the newest log entry up to it. */
export type Observation = Revision & { readonly atMs: number };

export type RoutedCall = ScriptCall & { readonly partition: number };

interface Partition {
  /** The revisions that the next pull verifies, each with its time. */
  readonly observed: Set<string>;
  readonly readMemory: (client: ScriptClient) => Promise<void>;
  memory: { readonly used: number; readonly charged: number };
  readAtMs: number;
  readingDueAtMs: number;
  pulledAtMs: number;
  gapAtMs: number;
  generation?: number | null;
  highest?: Observation;
}

/** Gives scripts the argument of `lua/lib/enterprise.lua`, which takes the place of INFO. */
export class EnterpriseScripts {
  readonly #limitBytes: number;
  readonly #clock: Clock;
  readonly #partitions: readonly Partition[];
  readonly #readUsedBytes = shareNext(readUsedBytes);

  constructor(limitBytes: number, keys: KeySpace, clock: Clock) {
    this.#limitBytes = limitBytes;
    this.#clock = clock;
    this.#partitions = Array.from({ length: PARTITION_COUNT }, (_, partition) => {
      const state: Partition = {
        ...{ observed: new Set<string>(), memory: { used: 0, charged: 0 } },
        ...{ readAtMs: -Infinity, readingDueAtMs: -Infinity, pulledAtMs: -Infinity, gapAtMs: 0 },
        readMemory: shareNext(async (client: ScriptClient) => {
          const startedAtMs = clock.monotonicMs();
          // In this order, a write between the two commands counts twice instead of not at all.
          const charged = Number(await client.hget(keys.head(partition), "charged"));
          state.memory = { charged, used: await this.#readUsedBytes(client) };
          state.readAtMs = startedAtMs;
        }),
      };
      return state;
    });
  }

  /** Adds a revision to those that the next pull verifies. */
  observe({ partition, generation, sequence, atMs }: Observation): void {
    partitionAt(this.#partitions, partition).observed.add(`${generation}-${sequence} ${atMs}`);
  }

  highestSeen(partition: number): Observation | undefined {
    return partitionAt(this.#partitions, partition).highest;
  }

  /** Returns a script's memory reading, after waiting for a new one if the script needs that. */
  async memoryFor(client: ScriptClient, name: ScriptName, partition: number): Promise<object> {
    const state = partitionAt(this.#partitions, partition);
    const nowMs = this.#clock.monotonicMs();
    const ageMaxMs = READING_AGE_MAX_MS[name];
    if (ageMaxMs !== undefined && nowMs - state.readAtMs >= ageMaxMs) {
      await state.readMemory(client);
    } else if (nowMs >= state.readingDueAtMs) {
      state.readingDueAtMs = nowMs + READING_INTERVAL_MS;
      // If the failure lasts, the scripts that wait for a reading report it.
      state.readMemory(client).catch(() => undefined);
    }
    return { ...state.memory, max: this.#limitBytes };
  }

  /** Runs a script, and observes the revision in its reply. */
  async call(client: ScriptClient, name: ScriptName, call: RoutedCall): Promise<Reply> {
    // A validation reads no INFO and no event, and its fast path takes no further argument.
    if (name === "validate_session") return await callScript(client, name, call);
    const { partition, keys, args } = call;
    const memory = await this.memoryFor(client, name, partition);
    function send(extra: object = { observed: "" }): Promise<Reply> {
      const argument = JSON.stringify({ ...memory, ...extra });
      return callScript(client, name, { keys, args: [...args, argument] });
    }
    const reply = await (name === "pull_revocations" ? this.#pull(partition, send) : send());
    const [envelope, atMs] = reply as readonly [readonly [Reply, number | null, number], number];
    const [, generation, sequence] = envelope;
    const state = partitionAt(this.#partitions, partition);
    if (generation !== null) {
      const seen = { partition, generation, sequence, atMs };
      if (state.observed.size < OBSERVED_MAX) this.observe(seen);
      if (compareRevisions(seen, state.highest ?? seen) >= 0) state.highest = seen;
    }
    // The reading may be that of the previous primary.
    if (generation !== state.generation) Object.assign(state, { generation, readAtMs: -Infinity });
    return envelope;
  }

  /** Sends every observed revision, because concurrent replies can come from two primaries. */
  async #pull(partition: number, send: (extra: object) => Promise<Reply>): Promise<Reply> {
    const state = partitionAt(this.#partitions, partition);
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - state.pulledAtMs > GAP_MS) state.gapAtMs = nowMs;
    const [observed, gap] = [[...state.observed], nowMs - state.gapAtMs];
    const reply = await send({
      observed: observed.join(" "),
      ...(gap < GAP_REPORTED_MS && { gap }),
    });
    state.pulledAtMs = Math.max(state.pulledAtMs, nowMs);
    // The revision in the reply follows all of these, so it takes their place.
    for (const revision of observed) state.observed.delete(revision);
    return reply;
  }
}

/**
 * Returns the highest report, because an endpoint may cover only its own shard. An endpoint that is
 * 100 ms slower than the first is left out, so that it cannot stop the logins of the others.
 */
async function readUsedBytes(client: ScriptClient): Promise<number> {
  const reports: number[] = [];
  const replies = primariesOf(client).map(async (node) => {
    reports.push(Number(/^used_memory:(\d+)/m.exec(await node.info("memory"))?.[1]));
  });
  const settled = Promise.allSettled(replies).then(() => undefined);
  await Promise.any(replies).catch(() => undefined);
  await waitWithDeadline(systemClock.monotonicMs() + 100, settled);
  if (Math.max(...reports) >= 0) return Math.max(...reports);
  throw new StoreUnavailableError(
    "Cannot check the free memory: INFO failed, or does not report used_memory",
    "no",
  );
}
