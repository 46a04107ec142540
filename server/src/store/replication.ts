/**
 * The result of waiting for a write to reach the Redis replicas.
 *
 * - `replicated`: every online Redis replica has the write.
 * - `pending`: some have not acknowledged it yet, or their state is unknown.
 * - `alone`: the store has no replicas, and recently had none that could be promoted.
 */
export type Replication = "replicated" | "pending" | "alone";
