import type * as wire from "@coatcheck/proto";

import { unusableReply } from "../base/errors.ts";
import { PARTITION_COUNT, type Revision, type RevisionRange } from "../base/revision.ts";

const REVISION_PART_MAX = BigInt(Number.MAX_SAFE_INTEGER);

/** Reads a duration, in ms; `absentMs` if there is none. */
export function fromDuration(duration: wire.Duration | undefined, absentMs: number): number {
  if (duration === undefined) return absentMs;
  return Number(duration.seconds) * 1_000 + duration.nanos / 1_000_000;
}

/** Writes a duration given in ms. A negative one becomes zero. */
export function toDuration(durationMs: number): wire.Duration {
  const wholeMs = Math.max(0, Math.round(durationMs));
  return { seconds: BigInt(Math.floor(wholeMs / 1_000)), nanos: (wholeMs % 1_000) * 1_000_000 };
}

/** Reads an instant, in ms since the Unix epoch; undefined if there is none. */
export function fromTimestamp(timestamp: wire.Timestamp | undefined): number | undefined {
  if (timestamp === undefined) return undefined;
  return Number(timestamp.seconds) * 1_000 + timestamp.nanos / 1_000_000;
}

/** Writes an instant given in ms since the Unix epoch. */
export function toTimestamp(atMs: number | undefined): wire.Timestamp | undefined {
  if (atMs === undefined) return undefined;
  const seconds = Math.floor(atMs / 1_000);
  return { seconds: BigInt(seconds), nanos: Math.round((atMs - seconds * 1_000) * 1_000_000) };
}

/** Decodes a required revision. It throws if it is missing, so that later code need not check. */
export function fromRevision(revision: wire.Revision | undefined): Revision {
  const decoded = fromOptionalRevision(revision);
  if (decoded === undefined) throw unusableReply("a revision is missing");
  return decoded;
}

/** Reads a revision; undefined if there is none. */
export function fromOptionalRevision(revision: wire.Revision | undefined): Revision | undefined {
  if (revision === undefined) return undefined;
  const { partition, generation, sequence } = revision;
  if (partition >= PARTITION_COUNT)
    throw unusableReply(`partition ${partition} is outside the range 0 to 15`);
  if (generation > REVISION_PART_MAX || sequence > REVISION_PART_MAX) {
    throw unusableReply(`revision ${generation}-${sequence} has a part larger than 2^53 - 1`);
  }
  return { partition, generation: Number(generation), sequence: Number(sequence) };
}

export function toRevision(revision: Revision): wire.Revision {
  return {
    partition: revision.partition,
    generation: BigInt(revision.generation),
    sequence: BigInt(revision.sequence),
  };
}

/** Reads a range, and checks that both its ends lie in one partition. */
export function fromRange(range: wire.Range): RevisionRange {
  const fromExclusive = fromRevision(range.fromExclusive);
  const through = fromRevision(range.through);
  if (fromExclusive.partition !== through.partition) {
    throw unusableReply(
      `a revision range starts in partition ${fromExclusive.partition} but ends in partition ${through.partition}`,
    );
  }
  return { fromExclusive, through };
}
