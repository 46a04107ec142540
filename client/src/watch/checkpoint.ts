import { hash } from "node:crypto";

import { argumentError, describeValue, wrongValue } from "../base/invalid-argument.ts";
import { PARTITION_COUNT, partitionOf, type Revision } from "../base/revision.ts";
import { isSessionId } from "../base/token.ts";
import { text } from "../options/option-validators.ts";
import { readArgument } from "../options/read-options.ts";

/*
 * Applications store checkpoints, so every later release must read this format:
 *
 *     ccw1.<deployment id, base64url>.<tenants>.<16 revisions, joined by "_">.<checksum>
 *
 * A revision is "<generation>-<sequence>" in base 36, or empty if the partition has no position.
 * A watch with expiries adds one part before the checksum: 16 cursors, joined by "_".
 */

export interface Checkpoint {
  /** Empty if the watch has not reached an authority yet. */
  readonly deploymentId: string;
  /** A digest of the watched tenants; empty if they are unknown. */
  readonly tenants: string;
  /** The last revision that was delivered, indexed by partition. */
  readonly position: readonly (Revision | undefined)[];
  /** The authority's cursor in each partition's expiries; undefined if they are not watched. */
  readonly expiries: readonly string[] | undefined;
}

const LENGTH_MAX = 2_048;
const SHAPE = /^ccw1\.([\w-]*)\.([\da-f]*)\.([\w-]+)(?:\.([\w-]+))?\.[\da-f]+$/;

export function formatCheckpoint({
  deploymentId,
  tenants,
  position,
  expiries,
}: Checkpoint): string {
  const revisions = position.map((revision) =>
    revision ? `${revision.generation.toString(36)}-${revision.sequence.toString(36)}` : "",
  );
  const deployment = Buffer.from(deploymentId).toString("base64url");
  const cursors = expiries === undefined ? "" : `.${expiries.join("_")}`;
  const body = `ccw1.${deployment}.${tenants}.${revisions.join("_")}${cursors}`;
  return `${body}.${shortDigest(body)}`;
}

/** Decodes a checkpoint, ignoring white space around it. Throws `InvalidArgumentError`. */
export function parseCheckpoint(input: string): Checkpoint {
  const trimmed = input.length > LENGTH_MAX ? "" : input.trim();
  const [, deployment = "", tenants = "", revisions = "", cursors] = SHAPE.exec(trimmed) ?? [];
  const parts = revisions.split("_");
  const checkpoint = {
    deploymentId: Buffer.from(deployment, "base64url").toString(),
    tenants,
    position: Array.from({ length: PARTITION_COUNT }, (_, at) => parseRevision(at, parts[at])),
    expiries: cursors?.split("_"),
  };
  // This comparison verifies the checksum too. A damaged position would skip events unnoticed.
  if (formatCheckpoint(checkpoint) === trimmed) return checkpoint;
  throw argumentError(
    "checkpoint",
    `Invalid checkpoint: ${describeValue(input)} that is damaged or did not come from watch(). ` +
      "Omit the checkpoint to start at the end of the log, and treat that as a gap",
  );
}

/**
 * Returns the log revision that a checkpoint has reached for a session. A validation with it as
 * `minRevision` reflects every event up to the checkpoint, even if the client's cache is behind.
 *
 * It is `undefined` if the watch has not started in the session's partition; a gap then follows.
 * Throws an {@link InvalidArgumentError} for a damaged checkpoint.
 */
export function checkpointRevision(checkpoint: string, sessionId: string): Revision | undefined {
  const { position } = parseCheckpoint(readArgument(checkpoint, "checkpoint", text));
  if (isSessionId(readArgument(sessionId, "sessionId", text)))
    return position[partitionOf(sessionId)];
  throw wrongValue("sessionId", "a session id", sessionId);
}

/** Returns 64 bits of a string's SHA-256 digest, in hex. */
export function shortDigest(content: string): string {
  return hash("sha256", content, "hex").slice(0, 16);
}

function parseRevision(partition: number, encoded = ""): Revision | undefined {
  const [generation = NaN, sequence = NaN] = encoded.split("-").map((part) => parseInt(part, 36));
  const isValid = Number.isSafeInteger(generation) && Number.isSafeInteger(sequence);
  return isValid ? { partition, generation, sequence } : undefined;
}
