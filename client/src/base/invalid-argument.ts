/**
 * An argument that no program should pass. It is thrown, or rejected with, before anything
 * is sent. It names the option and what that takes, and never shows a value: the value may
 * be a token that went to the wrong place.
 */
export class InvalidArgumentError extends TypeError {
  override readonly name = "InvalidArgumentError";
  /**
   * A constant, for programs that cannot compare classes.
   *
   * @public Read by callers.
   */
  readonly code = "COATCHECK_INVALID_ARGUMENT";
  /** The argument or option, such as `device.userAgent`. */
  readonly option: string;

  constructor(option: string, takes: string) {
    super(`Invalid ${option}: expected ${takes}`);
    this.option = option;
  }
}

/** Creates an `InvalidArgumentError` whose message does not have the form "Invalid …: expected …". */
export function argumentError(option: string, message: string): InvalidArgumentError {
  const error = new InvalidArgumentError(option, "");
  error.message = message;
  // The stack begins with the message, so it has to be captured again.
  Error.captureStackTrace(error, argumentError);
  return error;
}

/** Creates the error for a value of the wrong type or size. It never shows the value's content. */
export function wrongValue(option: string, expected: string, given: unknown): InvalidArgumentError {
  return new InvalidArgumentError(option, `${expected}; received ${describeValue(given)}`);
}

/** Describes a value by its type and size only, because its content may be a secret. */
export function describeValue(given: unknown): string {
  if (given === undefined || given === null) return String(given);
  if (given === "") return "an empty string";
  if (typeof given === "string") return `a string of ${count(Buffer.byteLength(given), "byte")}`;
  if (Array.isArray(given)) return `an array of ${count(given.length, "item")}`;
  if (given instanceof Map) return "a Map";
  if (given instanceof Promise) return "a Promise";
  if (given instanceof Date) return "a Date";
  return typeof given === "object" ? "an object" : `a ${typeof given}`;
}

function count(amount: number, unit: string): string {
  return `${amount} ${unit}${amount === 1 ? "" : "s"}`;
}
