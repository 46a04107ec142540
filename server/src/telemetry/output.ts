import { Writable } from "node:stream";

import { systemClock } from "../base/clock.ts";
import { sanitizeLine } from "../base/sanitize.ts";
import { unpooled } from "../base/unpooled.ts";
import { nativeHandleOf, redirectConsole } from "../transport/internals/node-streams.ts";

const { writeSync } = process.getBuiltinModule("node:fs");

/*
 * Standard output and standard error for processes that must keep serving when nothing reads them.
 *
 * The usual ways to write can all hang. pino's synchronous mode blocks the event loop, and its
 * asynchronous mode blocks the exit. `process.stderr` buffers without a limit, and blocks on a
 * terminal. It blocks on a pipe too once any process that shares the pipe has started a child, as
 * npm does, because that clears the shared O_NONBLOCK flag.
 */

/** The most bytes that wait for the reader. Further lines are dropped. */
const QUEUED_BYTES_MAX = 1024 * 1024;

/** The interval between attempts to write to a full pipe, in ms. */
const RETRY_MS = 10;

/** How long an exit waits for a reader that takes nothing, in ms. */
const EXIT_WAIT_MS = 5_000;

/** The same after a fatal error, whose message is worth a later restart. */
const FATAL_EXIT_WAIT_MS = 20_000;

let isConsoleQueued = false;
let exitWaitMs = EXIT_WAIT_MS;
let queuedBytesMax = QUEUED_BYTES_MAX;

/** Writes at once if the descriptor has capacity, and otherwise from a bounded queue. */
class Output {
  /** The number of lines that were dropped since the start. */
  dropped = 0;
  /** Called if a write finds that the reader has closed its end. */
  onClosed: (() => void) | undefined;
  /** Called with the number of lines in a gap, once output can continue. */
  onDropped: ((lines: number) => void) | undefined;
  readonly #name: "stdout" | "stderr";
  readonly #queue: Buffer[] = [];
  #queuedBytes = 0;
  #unreportedDrops = 0;
  #isRetryDue = false;

  constructor(name: "stdout" | "stderr") {
    this.#name = name;
  }

  get hasQueuedOutput(): boolean {
    return this.#queue.length > 0;
  }

  /** Writes whole lines. It never blocks on a pipe, socket or terminal, and never throws. */
  write(text: string): void {
    const bytes = Buffer.from(text);
    // A gap lasts until half of the queue is free, so that a slow reader gets few gaps.
    const limit =
      this.#unreportedDrops > 0 ? queuedBytesMax - QUEUED_BYTES_MAX / 2 : queuedBytesMax;
    if (this.#queuedBytes + bytes.length > limit) {
      this.#drop(bytes);
      return;
    }
    if (this.hasQueuedOutput) this.#reportDrops();
    this.#queue.push(this.hasQueuedOutput ? unpooled(bytes) : bytes);
    this.#queuedBytes += bytes.length;
    if (!this.#isRetryDue) this.flush();
  }

  /** Writes as much of the queue as the descriptor takes. True if it took anything. */
  flush(): boolean {
    let hasWritten = false;
    for (let bytes = this.#queue[0]; bytes !== undefined; bytes = this.#queue[0]) {
      let length = bytes.length;
      try {
        length = writeWithoutBlocking(process[this.#name], bytes);
        hasWritten = true;
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === "EAGAIN") break;
        if (code === "EPIPE" && this.onClosed) process.nextTick(this.onClosed);
        this.#drop(bytes);
      }
      this.#queuedBytes -= length;
      if (length < bytes.length) this.#queue[0] = bytes.subarray(length);
      else this.#queue.shift();
    }
    if (this.hasQueuedOutput) this.#retryLater();
    else if (hasWritten) this.#reportDrops();
    return hasWritten;
  }

  /** Drops the queue, and reports that as a gap. */
  abandon(): void {
    for (const bytes of this.#queue.splice(0)) this.#drop(bytes);
    this.#reportDrops();
  }

  #drop(bytes: Buffer): void {
    const lines = bytes.toString().split("\n").length - 1;
    this.dropped += lines;
    this.#unreportedDrops += lines;
  }

  #reportDrops(): void {
    const lines = this.#unreportedDrops;
    this.#unreportedDrops = 0;
    if (lines > 0) this.onDropped?.(lines);
  }

  #retryLater(): void {
    if (!process.listeners("exit").includes(flushAtExit)) process.on("exit", flushAtExit);
    if (this.#isRetryDue) return;
    this.#isRetryDue = true;
    systemClock.setTimer(RETRY_MS, () => {
      this.#isRetryDue = false;
      this.flush();
    });
  }
}

/** The standard output of a long-running process. */
export const stdout = new Output("stdout");

/** The standard error of a long-running process. */
export const stderr = new Output("stderr");

/** Sends the output of `console` through the queues. */
export function queueConsole(): void {
  if (isConsoleQueued) return;
  function streamTo(output: Output): Writable {
    return new Writable({
      write(bytes: Buffer, _encoding, done) {
        output.write(bytes.toString());
        done();
      },
    });
  }
  // Replacing the methods would not do: OpenTelemetry calls copies that it made when it was loaded.
  redirectConsole(streamTo(stdout), streamTo(stderr));
  isConsoleQueued = true;
}

/**
 * Writes a command's last error, behind the queued output if the command has any. Removes secrets and
 * control characters, because an error can quote an argument, a setting or a server's text.
 */
export function writeFatal(text: string): void {
  if (isConsoleQueued) prepareFatalOutput();
  const lines = text.split("\n").map(sanitizeLine);
  (isConsoleQueued ? stderr : process.stderr).write(lines.join("\n"));
}

/** Makes room for the message of a fatal error, and makes the exit wait longer for a reader. */
export function prepareFatalOutput(): void {
  queuedBytesMax = 2 * QUEUED_BYTES_MAX;
  exitWaitMs = FATAL_EXIT_WAIT_MS;
}

/** Ends the process without waiting for a reader. */
export function exitImmediately(exitCode: number): never {
  exitWaitMs = 0;
  process.exit(exitCode);
}

/** Throws EAGAIN if the descriptor has no capacity. Returns the number of bytes written. */
function writeWithoutBlocking(stream: { fd: number; isTTY?: boolean }, bytes: Buffer): number {
  // Node has no public way to set O_NONBLOCK, and another process may have cleared it.
  nativeHandleOf(stream)?.setBlocking?.(false);
  try {
    return writeSync(stream.fd, bytes);
  } finally {
    // Other programs on a terminal expect it to block.
    if (stream.isTTY === true) nativeHandleOf(stream)?.setBlocking?.(true);
  }
}

/** Writes both queues for as long as a reader keeps taking lines. */
function flushAtExit(): void {
  // Listeners cannot run any more. Without them, these signals end the wait.
  process.removeAllListeners("SIGINT").removeAllListeners("SIGTERM");
  const neverNotified = new Int32Array(new SharedArrayBuffer(4));
  let writtenAtMs = systemClock.monotonicMs();
  while (stdout.hasQueuedOutput || stderr.hasQueuedOutput) {
    if ([stdout.flush(), stderr.flush()].includes(true)) writtenAtMs = systemClock.monotonicMs();
    else if (systemClock.monotonicMs() - writtenAtMs >= exitWaitMs) break;
    else Atomics.wait(neverNotified, 0, 0, RETRY_MS);
  }
  if (stdout.hasQueuedOutput) stdout.abandon();
  stderr.flush();
}
