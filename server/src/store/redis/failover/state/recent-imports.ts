import type { Clock } from "../../../../base/clock.ts";
import type { Revision } from "../../../../session/revision.ts";

/**
 * The maximum number of mappings per partition, which limits the memory that a bulk import takes.
 */
const MAPPINGS_PER_PARTITION_MAX = 10_000;

/** An import mapping that this instance wrote. */
export interface WrittenMapping {
  /**
   * A revision that follows the write. Writing a mapping appends no event, so only a log that
   * has this revision is certain to have the mapping.
   */
  readonly revision: Revision;
  /** The mapping as `reassert_imports.lua` takes it. */
  readonly effect: object;
}

interface RecentImportsOptions {
  readonly clock: Clock;
  /** The time for which a mapping is remembered, in ms. */
  readonly retentionMs: number;
  /** Called for each mapping that is remembered. */
  readonly onNewMapping?: (mapping: WrittenMapping) => void;
}

/** The recent import mappings that this authority instance can replay after a failover. */
export class RecentImports {
  readonly #options: RecentImportsOptions;
  readonly #partitions = new Map<number, Set<WrittenMapping & { readonly expiresAtMs: number }>>();

  constructor(options: RecentImportsOptions) {
    this.#options = options;
  }

  remember(mapping: WrittenMapping): void {
    const { clock, retentionMs, onNewMapping } = this.#options;
    onNewMapping?.(mapping);
    const { partition } = mapping.revision;
    const mappings = this.#partitions.get(partition) ?? new Set();
    this.#partitions.set(partition, mappings);
    const nowMs = clock.monotonicMs();
    mappings.add({ ...mapping, expiresAtMs: nowMs + retentionMs });
    for (const oldest of mappings) {
      if (oldest.expiresAtMs > nowMs && mappings.size <= MAPPINGS_PER_PARTITION_MAX) break;
      mappings.delete(oldest);
    }
  }

  /** Lists a partition's remembered mappings, oldest first. */
  of(partition: number): readonly WrittenMapping[] {
    const nowMs = this.#options.clock.monotonicMs();
    return [...(this.#partitions.get(partition) ?? [])].filter(
      ({ expiresAtMs }) => expiresAtMs > nowMs,
    );
  }
}
