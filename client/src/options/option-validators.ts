import { types } from "node:util";

import { describeValue, InvalidArgumentError, wrongValue } from "../base/invalid-argument.js";
import { outOfRange } from "../base/out-of-range.js";
import { Token, type TokenLike } from "../base/token.js";

/**
 * A validator for one argument or option. It reads the value once and copies anything that the
 * caller could mutate later. For an invalid value it throws an `InvalidArgumentError`, which never
 * shows the value unless it is a number for a numeric option.
 */
export interface Kind<Value> {
  (given: unknown, option: string): Value;
  /** True if an explicit `undefined` is an error for this option. See `narrowing`. */
  readonly isNarrowing?: true;
}

/**
 * Creates a validator from a predicate. `takes` describes the expected value for the error message.
 */
function kind<Value>(takes: string, accepts: (given: unknown) => given is Value): Kind<Value> {
  return (given, option) => {
    if (accepts(given)) return given;
    throw wrongValue(option, takes, given);
  };
}

/** Creates a validator for a number. Its error also passes `instanceof RangeError`. */
function range(takes: string, accepts: (given: unknown) => given is number): Kind<number> {
  return (given, option) => {
    if (accepts(given)) return given;
    throw outOfRange(option, `${takes}; received ${describeNumber(given)}`);
  };
}

/** Describes the value of a numeric option. Only such an option shows a number that it received. */
function describeNumber(given: unknown): string {
  return typeof given === "number" ? String(given) : describeValue(given);
}

/** Accepts any string. The authority enforces the length limits. */
export const text: Kind<string> = kind("a string", isText);

/** Accepts a non-empty string, such as a subject. */
export const name: Kind<string> = kind(
  "a non-empty string",
  (given): given is string => isText(given) && given !== "",
);

/** Accepts the subject of existing sessions, and converts an integer to its decimal digits. */
export const subjectLike: Kind<string> = (given, option) => {
  if (typeof given === "bigint" || Number.isSafeInteger(given)) return String(given);
  if (isText(given) && given !== "") return given;
  throw wrongValue(option, "a non-empty string or a safe integer", given);
};

/** Accepts a request header's value: a string, or null if the header is absent. */
export const header: Kind<string | null> = kind(
  "a string, or null if the request has no such header",
  (given): given is string | null => given === null || isText(given),
);

/**
 * Reads a request value that is only compared, and turns any non-string into null. A repeated query
 * parameter arrives as an array, and untrusted input must not make the service throw.
 */
export const presented: Kind<string | null> = (given) => (isText(given) ? given : null);

/**
 * Marks an option that narrows a call: without it, the call would affect all sessions or skip a
 * check. An explicit `undefined`, as in `{ deviceId: undefined }`, is probably a mistake and is
 * rejected.
 */
export function narrowing<Value>(of: Kind<Value>): Kind<Value> {
  return Object.assign((given: unknown, option: string) => of(given, option), {
    isNarrowing: true as const,
  });
}

/** Accepts a boolean. */
export const flag: Kind<boolean> = kind(
  "true or false",
  (given): given is boolean => typeof given === "boolean",
);

/** Accepts a time in ms since the Unix epoch. */
export const instant: Kind<number> = (given, option) => {
  if (isWithin(given, 0, 8_640_000_000_000_000)) return given;
  throw new InvalidArgumentError(
    option,
    `a time in milliseconds since the Unix epoch; received ${describeNumber(given)}`,
  );
};

/** Accepts any function. */
export const callable: Kind<(...given: never[]) => unknown> = kind("a function", isCallable);

/** Accepts any function, typed as the option's callback. */
export function callback<Call extends (...given: never[]) => unknown>(): Kind<Call> {
  return kind("a function", (given): given is Call => isCallable(given));
}

/** Accepts a string that matches a pattern. */
export function matching<Text extends string = string>(pattern: RegExp, takes: string): Kind<Text> {
  return kind(takes, (given): given is Text => isText(given) && pattern.test(given));
}

/** Accepts an array of strings that each pass the `item` validator. */
export function listOf(
  item: Kind<string>,
  itemsMin: number,
  itemsMax: number,
): Kind<readonly string[]> {
  return (given, option) =>
    texts(itemsMin, itemsMax)(given, option).map((one) => item(one, option));
}

/** Accepts a `Token` or a string. */
export const token: Kind<TokenLike> = kind(
  "a token, as a string or a Token object",
  (given): given is TokenLike => Token.charactersOf(given) !== undefined,
);

/** Accepts an `AbortSignal`. */
export const signal: Kind<AbortSignal> = withMethods<AbortSignal>("an AbortSignal", [
  "addEventListener",
  "removeEventListener",
]);

/** Accepts an integer from `min` to `max`. */
export function whole(min: number, max: number): Kind<number> {
  return range(
    `an integer from ${String(min)} to ${String(max)}`,
    (given): given is number => isWithin(given, min, max) && Number.isInteger(given),
  );
}

/** Accepts any number from `min` to `max`, including fractions. */
export function within(min: number, max: number, unit = ""): Kind<number> {
  return range(
    `a number from ${String(min)} to ${String(max)}${unit === "" ? "" : ` ${unit}`}`,
    (given): given is number => isWithin(given, min, max),
  );
}

/** Accepts a string of `min` to `max` UTF-8 bytes. */
export function bytes(min: number, max: number): Kind<string> {
  return kind(
    `a string of ${String(min)} to ${String(max)} bytes`,
    (given): given is string =>
      isText(given) && given.length <= max && isWithin(Buffer.byteLength(given), min, max),
  );
}

/** Accepts one of a table's keys. */
export function oneOf<Name extends string>(table: Readonly<Record<Name, unknown>>): Kind<Name> {
  const names = Object.keys(table);
  return kind(
    `one of ${names.map((each) => `"${each}"`).join(", ")}`,
    (given): given is Name => isText(given) && names.includes(given),
  );
}

/** Accepts an array of strings, and returns a copy. */
export function texts(itemsMin: number, itemsMax: number): Kind<readonly string[]> {
  const takes = `an array of ${String(itemsMin)} to ${String(itemsMax)} strings`;
  return (given, option) => {
    if (!Array.isArray(given) || given.length < itemsMin || given.length > itemsMax) {
      throw wrongValue(option, takes, given);
    }
    const items: readonly unknown[] = [...(given as readonly unknown[])];
    if (items.every(isText)) return items;
    const index = items.findIndex((item) => !isText(item));
    const found = `the item at index ${index} is ${describeValue(items[index])}`;
    throw new InvalidArgumentError(option, `${takes}; ${found}`);
  };
}

/** Accepts up to 16 authentication methods, which is the authority's limit. */
export const methods: Kind<readonly string[]> = texts(0, 16);

/** Accepts a plain object or a `Map` of strings, and returns a copy. */
export const textsByName: Kind<Readonly<Record<string, string>>> = (given, option) => {
  const takes = "a plain object or a Map whose values are strings";
  if (!types.isMap(given) && !isPlainObject(given)) throw wrongValue(option, takes, given);
  const entries: [unknown, unknown][] = types.isMap(given) ? [...given] : Object.entries(given);
  const odd = entries.find(([key]) => !isText(key));
  if (odd !== undefined) {
    throw new InvalidArgumentError(option, `${takes}; one key is ${describeValue(odd[0])}`);
  }
  if (!entries.every((entry): entry is [string, string] => isText(entry[1]))) {
    const [, value] = entries.find((entry) => !isText(entry[1])) ?? [];
    throw new InvalidArgumentError(option, `${takes}; one value is ${describeValue(value)}`);
  }
  return Object.fromEntries(entries);
};

/** Accepts a `Buffer`. */
export const buffer: Kind<Buffer> = kind("a Buffer", (given): given is Buffer =>
  Buffer.isBuffer(given),
);

/** Accepts an object that has these methods, and returns it without copying. */
export function withMethods<Value extends object>(
  takes: string,
  methods: readonly (keyof Value & string)[],
): Kind<Value> {
  return kind(
    takes,
    (given): given is Value =>
      typeof given === "object" &&
      given !== null &&
      methods.every((method) => isCallable(Reflect.get(given, method))),
  );
}

/**
 * True for an object literal or an object without a prototype, including one from another realm.
 */
export function isPlainObject(given: unknown): given is Readonly<Record<string, unknown>> {
  if (typeof given !== "object" || given === null) return false;
  const parent: unknown = Object.getPrototypeOf(given);
  return (
    parent === null ||
    (typeof parent === "object" && Object.getPrototypeOf(parent) === null && !Array.isArray(given))
  );
}

function isText(given: unknown): given is string {
  return typeof given === "string";
}

function isCallable(given: unknown): given is (...given: never[]) => unknown {
  return typeof given === "function";
}

function isWithin(given: unknown, min: number, max: number): given is number {
  return typeof given === "number" && given >= min && given <= max;
}
