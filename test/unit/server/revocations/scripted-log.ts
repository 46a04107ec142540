import type { RevocationEvent } from "#server/session/event.ts";
import { PARTITION_COUNT } from "#server/session/partition.ts";
import type { Revision } from "#server/session/revision.ts";
import { MemoryLog } from "#server/store/memory/partition/memory-log.ts";
import type {
  NotificationListener,
  PullResult,
  RevocationLog,
} from "#server/store/revocation-log.ts";
import { StoreUnavailableError } from "#server/store/store-error.ts";

export const FIRST_GENERATION = 1_700_000_000_000_000;

export function at(partition: number, sequence: number, generation = FIRST_GENERATION): Revision {
  return { partition, generation, sequence };
}

export function byPartition(position: readonly Revision[]): ReadonlyMap<number, Revision> {
  return new Map(position.map((revision) => [revision.partition, revision]));
}

interface HeldPull {
  readonly partition: number;
  readonly release: () => void;
}

/** The fields of an event that a test can choose. */
interface EventScript {
  readonly tenantId?: string;
  readonly sessionId?: string;
  readonly all?: boolean;
  readonly atMs?: number;
  /** The number of characters to add to the event. */
  readonly padding?: number;
}

/** A revocation log that a test can append to, trim, fork, delay and break. */
export class ScriptedLog implements RevocationLog {
  readonly pulls: { readonly partition: number; readonly from: Revision | undefined }[] = [];
  /** Partitions whose pulls fail. */
  readonly broken = new Set<number>();
  /** Partitions whose pulls wait for `releaseHeld`. */
  readonly held = new Set<number>();
  notifies = true;
  readonly #logs: MemoryLog[];
  readonly #listeners = new Set<NotificationListener>();
  #waiting: HeldPull[] = [];
  #events = 0;

  constructor(retention = 100_000) {
    this.#logs = Array.from(
      { length: PARTITION_COUNT },
      (_, partition) =>
        new MemoryLog(
          { partition, generation: FIRST_GENERATION, sequence: 0 },
          { logRetention: retention, logRetentionMs: Infinity },
        ),
    );
  }

  get listenerCount(): number {
    return this.#listeners.size;
  }

  async pullHistory(...args: Parameters<RevocationLog["pull"]>): Promise<PullResult> {
    return await this.pull(...args);
  }

  async pull(partition: number, from: Revision | undefined, limit: number): Promise<PullResult> {
    this.pulls.push({ partition, from });
    // Read before waiting, so that a delayed pull returns stale data.
    const result = this.#log(partition).pull(from, limit);
    if (this.held.has(partition)) {
      await new Promise<void>((release) => {
        this.#waiting.push({ partition, release });
      });
    }
    if (this.broken.has(partition)) {
      throw new StoreUnavailableError("scripted", "no");
    }
    return result;
  }

  onNotification(listener: NotificationListener): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  append(partition: number, script: EventScript = {}): Revision {
    this.#events += 1;
    const target: RevocationEvent["target"] =
      script.all === true
        ? { kind: "all" }
        : { kind: "session", sessionId: script.sessionId ?? `s${this.#events}` };
    const revision = this.#log(partition).append({
      eventId: `e${this.#events}${"x".repeat(script.padding ?? 0)}`,
      kind: "revoked",
      trigger: undefined,
      target,
      cutoff: script.all === true,
      tenantId: script.all === true ? "" : (script.tenantId ?? "acme"),
      reason: "admin",
      initiatingEntity: "admin",
      atMs: script.atMs ?? 1_700_000_000_000,
    });
    if (this.notifies) {
      for (const listener of this.#listeners) listener(partition);
    }
    return revision;
  }

  /** Appends an event of the instance under test. The returned function delivers the reply. */
  write(partition: number): () => void {
    const [before, notifies] = [this.head(partition), this.notifies];
    this.notifies = false;
    this.append(partition);
    this.notifies = notifies;
    const { events } = this.#log(partition).pull(before, 1);
    return () => {
      for (const listener of this.#listeners) listener(partition, events);
    };
  }

  appendMany(partition: number, count: number, script: EventScript = {}): void {
    for (let index = 0; index < count; index += 1) this.append(partition, script);
  }

  /** Discards the newest events and starts a new generation. */
  fork(partition: number, lostEvents: number): void {
    this.#log(partition).fork(this.head(partition).generation + 1_000_000, lostEvents);
  }

  head(partition: number): Revision {
    return this.#log(partition).head;
  }

  /** Completes the delayed pulls, and stops delaying new ones. */
  releaseHeld(): void {
    this.held.clear();
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const { release } of waiting) release();
  }

  pullsOf(partition: number): number {
    return this.pulls.filter((pull) => pull.partition === partition).length;
  }

  #log(partition: number): MemoryLog {
    const log = this.#logs[partition];
    if (log === undefined) throw new Error(`Cannot use partition ${partition}`);
    return log;
  }
}
