import { status } from "@grpc/grpc-js";

/**
 * The exit codes: 0 for success, 1 for a failure or a negative result, 2 for a usage error, and 3
 * if the authority or Redis is unreachable.
 */
export const EXIT = { ok: 0, failed: 1, usage: 2, unavailable: 3 } as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];

/** An expected failure. The command prints its message and exits with its code. */
export class CommandError extends Error {
  override readonly name = "CommandError";
  readonly exitCode: ExitCode;

  constructor(exitCode: ExitCode, message: string) {
    super(message);
    this.exitCode = exitCode;
  }
}

export function exitCodeOf(code: status): ExitCode {
  if (code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED) {
    return EXIT.unavailable;
  }
  return code === status.INVALID_ARGUMENT ? EXIT.usage : EXIT.failed;
}
