import { describeValue, InvalidArgumentError, wrongValue } from "../base/invalid-argument.js";
import { outOfRange } from "../base/out-of-range.js";
import { Token, type TokenLike } from "../base/token.js";

/**
 * A kind of value that an argument or option takes. It reads a value once and copies what
 * its caller could change afterwards. What is of another kind throws an
 * `InvalidArgumentError` with the option's name, and never with the value.
 */
export interface Kind<Value> {
  (given: unknown, option: string): Value;
  /** True for an option that is refused where it is given and missing: see `narrowing`. */
  readonly isNarrowing?: true;
}

/** Makes a kind of a test. `takes` says in words what it takes. */
function kind<Value>(takes: string, accepts: (given: unknown) => given is Value): Kind<Value> {
  return (given, option) => {
    if (accepts(given)) return given;
    throw wrongValue(option, takes, given);
  };
}

/** Makes a kind of number, whose error is a `RangeError` as well. */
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

/** A text of any length: the authority has the bounds. */
export const text: Kind<string> = kind("a string", isText);

/** A text with at least one character, such as a subject. */
export const name: Kind<string> = kind(
  "a non-empty string",
  (given): given is string => isText(given) && given !== "",
);

/** A value of a request's header: a text, or null where the request has none. */
export const header: Kind<string | null> = kind(
  "a string, or null if the request has no such header",
  (given): given is string | null => given === null || isText(given),
);

/**
 * A value of a request that is compared, and nothing else: a text, and whatever else is there
 * is none. A parameter that is sent twice arrives as a list, and its sender ends no service.
 */
export const presented: Kind<string | null> = (given) => (isText(given) ? given : null);

/**
 * The kind of an option that narrows a call: without it the call means all sessions, or checks
 * nothing. So a value that is missing by mistake, `{ deviceId: undefined }`, is refused.
 */
export function narrowing<Value>(of: Kind<Value>): Kind<Value> {
  return Object.assign((given: unknown, option: string) => of(given, option), {
    isNarrowing: true as const,
  });
}

/** True or false. */
export const flag: Kind<boolean> = kind(
  "true or false",
  (given): given is boolean => typeof given === "boolean",
);

/** An instant in ms since the Unix epoch. */
export const instant: Kind<number> = (given, option) => {
  if (isWithin(given, 0, 8_640_000_000_000_000)) return given;
  throw new InvalidArgumentError(
    option,
    `a time in milliseconds since the Unix epoch; received ${describeNumber(given)}`,
  );
};

/** A function. */
export const callable: Kind<(...given: never[]) => unknown> = kind("a function", isCallable);

/** A function of a type that the option names. */
export function callback<Call extends (...given: never[]) => unknown>(): Kind<Call> {
  return kind("a function", (given): given is Call => isCallable(given));
}

/** A text of a pattern. */
export function matching<Text extends string = string>(pattern: RegExp, takes: string): Kind<Text> {
  return kind(takes, (given): given is Text => isText(given) && pattern.test(given));
}

/** A list of texts that are all of one kind. */
export function listOf(
  item: Kind<string>,
  itemsMin: number,
  itemsMax: number,
): Kind<readonly string[]> {
  return (given, option) =>
    texts(itemsMin, itemsMax)(given, option).map((one) => item(one, option));
}

/** A token, as this library returned it or as its characters. */
export const token: Kind<TokenLike> = kind(
  "a token, as a string or a Token object",
  (given): given is TokenLike => Token.charactersOf(given) !== undefined,
);

/** The signal of an AbortController. */
export const signal: Kind<AbortSignal> = withMethods<AbortSignal>("an AbortSignal", [
  "addEventListener",
  "removeEventListener",
]);

/** A whole number of a range. */
export function whole(min: number, max: number): Kind<number> {
  return range(
    `an integer from ${String(min)} to ${String(max)}`,
    (given): given is number => isWithin(given, min, max) && Number.isInteger(given),
  );
}

/** A number of a range, fractions included. */
export function within(min: number, max: number, unit = ""): Kind<number> {
  return range(
    `a number from ${String(min)} to ${String(max)}${unit === "" ? "" : ` ${unit}`}`,
    (given): given is number => isWithin(given, min, max),
  );
}

/** A text of so many UTF-8 bytes. */
export function bytes(min: number, max: number): Kind<string> {
  return kind(
    `a string of ${String(min)} to ${String(max)} bytes`,
    (given): given is string =>
      isText(given) && given.length <= max && isWithin(Buffer.byteLength(given), min, max),
  );
}

/** One of the names in a table. */
export function oneOf<Name extends string>(table: Readonly<Record<Name, unknown>>): Kind<Name> {
  const names = Object.keys(table);
  return kind(
    `one of ${names.map((each) => `"${each}"`).join(", ")}`,
    (given): given is Name => isText(given) && names.includes(given),
  );
}

/** A list of texts, which is copied. */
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

/** Methods of authentication: as many as the authority takes, which is asked about no more. */
export const methods: Kind<readonly string[]> = texts(0, 16);

/** A plain object whose values are texts, which is copied. */
export const textsByName: Kind<Readonly<Record<string, string>>> = (given, option) => {
  const takes = "a plain object whose values are strings";
  if (!isPlainObject(given)) throw wrongValue(option, takes, given);
  const entries = Object.entries(given);
  if (!entries.every((entry): entry is [string, string] => isText(entry[1]))) {
    const [, value] = entries.find((entry) => !isText(entry[1])) ?? [];
    throw new InvalidArgumentError(option, `${takes}; one value is ${describeValue(value)}`);
  }
  return Object.fromEntries(entries);
};

/** Bytes in a Buffer. */
export const buffer: Kind<Buffer> = kind("a Buffer", (given): given is Buffer =>
  Buffer.isBuffer(given),
);

/** An object with these methods, which is handed on as it is. */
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

/** True if a value is an object that was written with braces, of whatever realm. */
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
