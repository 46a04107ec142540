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

/** The exit codes of INVALID_ARGUMENT, DEADLINE_EXCEEDED and UNAVAILABLE, by gRPC status. */
const EXIT_OF_STATUS: Readonly<Record<number, ExitCode>> = {
  3: EXIT.usage,
  4: EXIT.unavailable,
  14: EXIT.unavailable,
};

export function exitCodeOf(status: number): ExitCode {
  return EXIT_OF_STATUS[status] ?? EXIT.failed;
}
