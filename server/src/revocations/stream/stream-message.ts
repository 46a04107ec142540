import type { Revision } from "../../session/revision.js";
import type { EventRange, ResetReason } from "../log/watch-codec.js";

/**
 * One message of a stream, before it is encoded.
 *
 * - `opened`: the first message, with the revisions at which the stream starts.
 * - `batch`: the next events of one or more partitions. They are already encoded, once for all
 *   streams at the same revision.
 * - `progress`: for each partition, a range that has no events for this client.
 * - `reset`: partitions that could not be resumed, all for one reason. They continue at `at`.
 * - `goaway`: asks the client to open a new stream within `withinMs`.
 */
export type StreamMessage =
  | { readonly kind: "opened"; readonly position: readonly Revision[] }
  | { readonly kind: "batch"; readonly parts: readonly BatchPart[] }
  | { readonly kind: "progress"; readonly ranges: readonly EventRange[] }
  | { readonly kind: "reset"; readonly at: readonly Revision[]; readonly reason: ResetReason }
  | { readonly kind: "goaway"; readonly withinMs: number };

/** Events of one partition, with the range that they cover. */
export interface BatchPart {
  readonly through: Revision;
  readonly bytes: Uint8Array;
  /** The number of events. */
  readonly events: number;
}
