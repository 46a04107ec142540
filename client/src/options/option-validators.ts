import { types } from "node:util";

import { describeValue, InvalidArgumentError, wrongValue } from "../base/invalid-argument.ts";
import { Token, type TokenLike } from "../base/token.ts";

/**
 * A validator for one argument or option. It reads the value once and copies anything that the
 * caller could mutate later. For an invalid value it throws an `InvalidArgumentError`, which never
 * shows the value unless it is a number for a numeric option.
 */
export interface OptionValidator<Value> {
  /** `siblings` are the validators of the object that has this option. */
  (input: unknown, option: string, siblings?: object): Value;
  /** The validators of a nested object's options. */
  readonly members?: object;
  /** True if an explicit `undefined` is an error for this option. See `notUndefined`. */
  readonly rejectsUndefined?: true;
}

/**
 * Creates a validator from a predicate. `expected` describes the value for the error message.
 */
export function fromPredicate<Value>(
  expected: string,
  accepts: (input: unknown) => input is Value,
): OptionValidator<Value> {
  return (input, option) => {
    if (accepts(input)) return input;
    throw wrongValue(option, expected, input);
  };
}

/** Creates a validator for a number. Its error shows the number that it received. */
function fromNumberPredicate(
  expected: string,
  accepts: (input: unknown) => input is number,
): OptionValidator<number> {
  return (input, option) => {
    if (accepts(input)) return input;
    throw new InvalidArgumentError(option, `${expected}; received ${describeNumber(input)}`);
  };
}

/** Describes the value of a numeric option. Only such an option shows a number that it received. */
function describeNumber(input: unknown): string {
  return typeof input === "number" ? String(input) : describeValue(input);
}

/** Accepts any string. The authority enforces the length limits. */
export const text: OptionValidator<string> = fromPredicate("a string", isString);

/** Accepts a non-empty string, such as a subject. */
export const name: OptionValidator<string> = fromPredicate(
  "a non-empty string",
  (input): input is string => isString(input) && input !== "",
);

/** Accepts the subject of existing sessions, and converts an integer to its decimal digits. */
export const subjectLike: OptionValidator<string> = (input, option) => {
  if (typeof input === "bigint" || Number.isSafeInteger(input)) return String(input);
  if (isString(input) && input !== "") return input;
  throw wrongValue(option, "a non-empty string or a safe integer", input);
};

/** Accepts a request header's value: a string, or null if the header is absent. */
export const header: OptionValidator<string | null> = fromPredicate(
  "a string, or null if the request has no such header",
  (input): input is string | null => input === null || isString(input),
);

/**
 * Reads a request value that is only compared, and turns any non-string into null. A repeated query
 * parameter arrives as an array, and untrusted input must not make the service throw.
 */
export const untrustedString: OptionValidator<string | null> = (input) =>
  isString(input) ? input : null;

/**
 * Marks an option that narrows a call: without it, the call would affect all sessions or skip a
 * check. An explicit `undefined`, as in `{ deviceId: undefined }`, is probably a mistake and is
 * rejected.
 */
export function notUndefined<Value>(validator: OptionValidator<Value>): OptionValidator<Value> {
  return Object.assign((input: unknown, option: string) => validator(input, option), {
    rejectsUndefined: true as const,
  });
}

export const flag: OptionValidator<boolean> = fromPredicate(
  "true or false",
  (input): input is boolean => typeof input === "boolean",
);

/** Accepts a time in ms since the Unix epoch. */
export const instant: OptionValidator<number> = fromNumberPredicate(
  "a time in milliseconds since the Unix epoch",
  (input): input is number => isWithin(input, 0, 8_640_000_000_000_000),
);

export const callable: OptionValidator<(...input: never[]) => unknown> = fromPredicate(
  "a function",
  isCallable,
);

/** Accepts any function, typed as the option's callback. */
export function callback<Call extends (...input: never[]) => unknown>(): OptionValidator<Call> {
  return fromPredicate("a function", (input): input is Call => isCallable(input));
}

export function matching<Text extends string = string>(
  pattern: RegExp,
  expected: string,
): OptionValidator<Text> {
  return fromPredicate(expected, (input): input is Text => isString(input) && pattern.test(input));
}

/** Accepts an array of strings that each pass the `item` validator. */
export function listOf<Item extends string>(
  item: OptionValidator<Item>,
  itemsMin: number,
  itemsMax: number,
): OptionValidator<readonly Item[]> {
  return (input, option) =>
    stringList(itemsMin, itemsMax)(input, option).map((one) => item(one, option));
}

/** Accepts a `Token` or a string. */
export const token: OptionValidator<TokenLike> = fromPredicate(
  "a token, as a string or a Token object",
  (input): input is TokenLike => Token.charactersOf(input) !== undefined,
);

export const signal: OptionValidator<AbortSignal> = withMethods<AbortSignal>("an AbortSignal", [
  "addEventListener",
  "removeEventListener",
]);

export function integer(min: number, max: number): OptionValidator<number> {
  return fromNumberPredicate(
    `an integer from ${String(min)} to ${String(max)}`,
    (input): input is number => isWithin(input, min, max) && Number.isInteger(input),
  );
}

/** Accepts any number from `min` to `max`, including fractions. */
export function numberInRange(min: number, max: number, unit = ""): OptionValidator<number> {
  return fromNumberPredicate(
    `a number from ${String(min)} to ${String(max)}${unit === "" ? "" : ` ${unit}`}`,
    (input): input is number => isWithin(input, min, max),
  );
}

/** Accepts a string of `min` to `max` UTF-8 bytes. */
export function bytes(min: number, max: number): OptionValidator<string> {
  return fromPredicate(
    `a string of ${String(min)} to ${String(max)} bytes`,
    (input): input is string =>
      isString(input) && input.length <= max && isWithin(Buffer.byteLength(input), min, max),
  );
}

/** Accepts one of a table's keys. */
export function oneOf<Name extends string>(
  table: Readonly<Record<Name, unknown>>,
): OptionValidator<Name> {
  const names = Object.keys(table);
  return fromPredicate(
    `one of ${names.map((each) => `"${each}"`).join(", ")}`,
    (input): input is Name => isString(input) && names.includes(input),
  );
}

/** Accepts an array of strings, and returns a copy. */
export function stringList(itemsMin: number, itemsMax: number): OptionValidator<readonly string[]> {
  const expected = `an array of ${String(itemsMin)} to ${String(itemsMax)} strings`;
  return (input, option) => {
    if (!Array.isArray(input) || input.length < itemsMin || input.length > itemsMax) {
      throw wrongValue(option, expected, input);
    }
    const items: readonly unknown[] = [...(input as readonly unknown[])];
    if (items.every(isString)) return items;
    const index = items.findIndex((item) => !isString(item));
    const found = `the item at index ${index} is ${describeValue(items[index])}`;
    throw new InvalidArgumentError(option, `${expected}; ${found}`);
  };
}

/** Accepts up to 16 authentication methods, which is the authority's limit. */
export const authMethods: OptionValidator<readonly string[]> = stringList(0, 16);

/** Accepts a plain object or a `Map` of strings, and returns a copy. */
export const stringMap: OptionValidator<Readonly<Record<string, string>>> = (input, option) => {
  const expected = "a plain object or a Map whose values are strings";
  if (!types.isMap(input) && !isPlainObject(input)) throw wrongValue(option, expected, input);
  const entries: [unknown, unknown][] = types.isMap(input) ? [...input] : Object.entries(input);
  const invalidEntry = entries.find(([key]) => !isString(key));
  if (invalidEntry !== undefined) {
    throw new InvalidArgumentError(
      option,
      `${expected}; one key is ${describeValue(invalidEntry[0])}`,
    );
  }
  if (!entries.every((entry): entry is [string, string] => isString(entry[1]))) {
    const [, value] = entries.find((entry) => !isString(entry[1])) ?? [];
    throw new InvalidArgumentError(option, `${expected}; one value is ${describeValue(value)}`);
  }
  return Object.fromEntries(entries);
};

export const buffer: OptionValidator<Buffer> = fromPredicate("a Buffer", (input): input is Buffer =>
  Buffer.isBuffer(input),
);

/** Accepts an object that has these methods, and returns it without copying. */
export function withMethods<Value extends object>(
  expected: string,
  methods: readonly (keyof Value & string)[],
): OptionValidator<Value> {
  return fromPredicate(
    expected,
    (input): input is Value =>
      typeof input === "object" &&
      input !== null &&
      methods.every((method) => isCallable(Reflect.get(input, method))),
  );
}

/**
 * True for an object literal or an object without a prototype, including one from another realm.
 */
export function isPlainObject(input: unknown): input is Readonly<Record<string, unknown>> {
  if (typeof input !== "object" || input === null) return false;
  const parent: unknown = Object.getPrototypeOf(input);
  return (
    parent === null ||
    (typeof parent === "object" && Object.getPrototypeOf(parent) === null && !Array.isArray(input))
  );
}

function isString(input: unknown): input is string {
  return typeof input === "string";
}

function isCallable(input: unknown): input is (...input: never[]) => unknown {
  return typeof input === "function";
}

function isWithin(input: unknown, min: number, max: number): input is number {
  return typeof input === "number" && input >= min && input <= max;
}
