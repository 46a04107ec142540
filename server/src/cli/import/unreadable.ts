/**
 * The error for a source record that cannot be imported. Its message may name a field path or a
 * class, but never includes a value.
 */
export class UnreadableError extends Error {
  override readonly name = "UnreadableError";
}

/**
 * The error for a value that cannot be decoded. Its message completes a sentence that begins with
 * the value's name.
 */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

const DEPTH_MAX = 256;

export function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new DecodeError(`is nested more than ${DEPTH_MAX} levels deep`);
}
