/**
 * The error for an unknown option, or for an argument of the wrong type or size. It indicates a
 * programming mistake and is raised before anything is sent.
 *
 * The message names the option, what was expected, and the type and size of what was received. It
 * shows the value only for a number passed to a numeric option, because any other value could be a
 * misplaced token.
 */
export class InvalidArgumentError extends TypeError {
  /** Always `"InvalidArgumentError"`. */
  override readonly name = "InvalidArgumentError";
  /** A constant code that callers can check if `instanceof` is not reliable. */
  readonly code = "COATCHECK_INVALID_ARGUMENT";
  /** The name of the invalid argument or option, such as `device.userAgent`. */
  readonly option: string;

  /** Creates the error. `takes` describes the expected value, such as "a non-empty string". */
  constructor(option: string, takes: string) {
    super(`Invalid ${option}: expected ${takes}`);
    this.option = option;
  }
}

/** Creates an `InvalidArgumentError` with a complete message of its own. */
export function argumentError(option: string, message: string): InvalidArgumentError {
  const error = new InvalidArgumentError(option, "");
  error.message = message;
  // The stack begins with the message, so it has to be captured again.
  Error.captureStackTrace(error, argumentError);
  return error;
}

/** Creates the error for a value of the wrong type or size. It never shows the value's content. */
export function wrongValue(option: string, expected: string, input: unknown): InvalidArgumentError {
  return new InvalidArgumentError(option, `${expected}; received ${describeValue(input)}`);
}

/** Describes a value by its type and size only, because its content may be a secret. */
export function describeValue(input: unknown): string {
  if (input === undefined || input === null) return String(input);
  if (input === "") return "an empty string";
  if (typeof input === "string") return `a string of ${count(Buffer.byteLength(input), "byte")}`;
  if (Array.isArray(input)) return `an array of ${count(input.length, "item")}`;
  if (input instanceof Map) return "a Map";
  if (input instanceof Promise) return "a Promise";
  if (input instanceof Date) return "a Date";
  return typeof input === "object" ? "an object" : `a ${typeof input}`;
}

function count(amount: number, unit: string): string {
  return `${amount} ${unit}${amount === 1 ? "" : "s"}`;
}
