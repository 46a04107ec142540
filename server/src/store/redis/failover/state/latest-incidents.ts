/** The incident mode of a partition, as `set_incident.lua` stores it. */
export interface StoredIncident {
  readonly rank: number;
  /** The mode with its absolute end, or an empty string if an operator ended it. */
  readonly mode: string;
}

/**
 * Remembers the latest incident mode of each partition. Every pull passes it to Redis, which stores
 * it again if a failover or restore has lost it. It is not an event, because earlier releases would
 * read an unknown event as a revocation.
 */
export class LatestIncidents {
  readonly #latest = new Map<number, StoredIncident>();
  readonly #onChange: ((partition: number, incident: StoredIncident) => void) | undefined;

  constructor(onChange?: (partition: number, incident: StoredIncident) => void) {
    this.#onChange = onChange;
  }

  /** Returns the latest mode, or undefined if the partition never had one. */
  of(partition: number): StoredIncident | undefined {
    return this.#latest.get(partition);
  }

  /** Records a mode, unless a later one is known. */
  record(partition: number, incident: StoredIncident): void {
    if (incident.rank <= (this.of(partition)?.rank ?? 0)) return;
    this.#latest.set(partition, incident);
    this.#onChange?.(partition, incident);
  }
}
