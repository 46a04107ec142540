import type { Revision } from "../../session/revision.js";
import type { EventRange, ResetReason } from "../tail/watch-codec.js";

/**
 * One message of a stream, before it is encoded.
 *
 * - `opened`: the first message. The stream starts at these places.
 * - `batch`: the next events of one partition or more. They are encoded already, once
 *   for all streams at the same place.
 * - `progress`: the stretches that hold no event for this client, one for each partition.
 * - `reset`: partitions that could not be resumed, all for the same reason. They go on at `at`.
 * - `goaway`: the client shall open another stream within `withinMs`.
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
