/** A record that is refused. The message names a path or a class at most, and never a value. */
export class UnreadableError extends Error {
  override readonly name = "UnreadableError";
}

/** Bytes that a decoder refuses. The message fits after the name of the value. */
export class DecodeError extends Error {
  override readonly name = "DecodeError";
}

/** The deepest nesting of a JSON or Java value. */
const DEPTH_MAX = 256;

/** Throws a `DecodeError` if a value is nested too deeply. */
export function checkDepth(depth: number): void {
  if (depth > DEPTH_MAX) throw new DecodeError(`is nested more than ${DEPTH_MAX} levels deep`);
}
