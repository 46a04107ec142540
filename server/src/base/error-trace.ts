/*
 * Extracts the parts of an unexpected error that are safe to log: its class and its stack frames.
 *
 * The error's `message` and `name` may contain a token or a host (S-44), and both appear at the
 * start of the stack. A message can also look like stack frames, so everything up to the end of the
 * message is removed. If the stack does not contain the message, the message was changed later, and
 * no frames are returned.
 */

const FRAME = /^ {4}at .{1,300}$/;

// Six frames are enough to locate the error, and they keep the log line short.
const FRAMES_MAX = 6;

/** Returns the class of a thrown value and at most `framesMax` frames of its stack. */
export function safeStackTrace(thrown: unknown, framesMax = FRAMES_MAX): string {
  if (!(thrown instanceof Error)) {
    return typeof thrown;
  }
  const stack = thrown.stack ?? "";
  const message = stack.indexOf(thrown.message);
  const frames = message < 0 ? "" : stack.slice(message + thrown.message.length);
  const locations = frames
    .split("\n")
    .filter((line) => FRAME.test(line))
    .slice(0, framesMax)
    .map((line) => line.trim());
  return [thrown.constructor.name, ...locations].join(" | ");
}
