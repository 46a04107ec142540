/*
 * Picks from an error that nobody expected what may be logged: its class and the places
 * in the code it passed through.
 *
 * Its message and its `name` are data, which may quote a token or a host (S-44), and both
 * stand at the head of its stack. So everything up to the end of the message is cut off,
 * because a message can look like frames. Where the message is not found in the stack,
 * somebody has changed it, and nothing of the stack is told.
 */

const FRAME = /^ {4}at .{1,300}$/;

// Enough to find the place, and no more than fits in a line.
const FRAMES_MAX = 6;

/** Returns the class of a thrown value and at most `framesMax` frames of its stack. */
export function traceOf(thrown: unknown, framesMax = FRAMES_MAX): string {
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
