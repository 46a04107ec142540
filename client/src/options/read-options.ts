import { argumentError, InvalidArgumentError, wrongValue } from "../base/invalid-argument.js";
import { isPlainObject, type Kind } from "./kinds.js";

/*
 * Reads the arguments of every public function, before anything is done with them. What
 * comes from JavaScript, a form or a header may be anything: a list where a text belongs, an
 * object that throws when it is looked at, a token in the wrong place. So each option has a
 * kind in a table beside its type; what is of another kind, or has no kind, throws an
 * `InvalidArgumentError`; and what is read is a copy that nobody else can change.
 */

/**
 * The kinds of the options of a call, by their names. An option that is added to the type
 * does not compile without its kind.
 */
export type Shape<Options> = {
  readonly [Name in keyof Options]-?: Kind<Exclude<Options[Name], undefined>>;
};

/** The longest name that may be a misspelt option's. A longer one may be a secret. */
const NAME_SHAPE = /^[A-Za-z]{1,32}$/;

/** Reads one argument. A value that throws when it is looked at is of no kind. */
export function readArgument<Value>(given: unknown, option: string, kind: Kind<Value>): Value {
  try {
    return kind(given, option);
  } catch (thrown) {
    if (thrown instanceof InvalidArgumentError) throw thrown;
    throw argumentError(
      option,
      `Invalid ${option}: reading it threw an error. Pass plain data, without getters or proxies that throw`,
    );
  }
}

/** Reads the options of a call into an object of their own. */
export function readOptions<Options>(given: unknown, shape: Shape<Options>): Options {
  return readArgument(given, "options", shaped(shape, ""));
}

/** Makes the kind of an object with options of its own, such as `device`. */
export function nested<Options>(shape: Shape<Options>): Kind<Options> {
  return (given, option) => shaped(shape, `${option}.`)(given, option);
}

function shaped<Options>(shape: Shape<Options>, prefix: string): Kind<Options> {
  const kinds: Readonly<Record<string, Kind<unknown>>> = shape;
  return (given, option) => {
    if (!isPlainObject(given)) {
      throw wrongValue(option, `a plain object (valid keys: ${namesOf(shape)})`, given);
    }
    const read: Record<string, unknown> = {};
    for (const name of Object.keys(given)) {
      const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
      if (kind === undefined) throw unknownOption(prefix, name, shape);
      const value = given[name];
      // An option that is there and undefined stays there: for some that means something.
      const isMissing = value === undefined && kind.isNarrowing !== true;
      read[name] = isMissing ? undefined : kind(value, prefix + name);
    }
    // Each of its members is of the kind that the type of the shape demands.
    return read as Options;
  };
}

function unknownOption(prefix: string, name: string, shape: object): InvalidArgumentError {
  const valid = `Valid options: ${namesOf(shape)}`;
  if (NAME_SHAPE.test(name)) {
    return argumentError(prefix + name, `Unknown option "${prefix}${name}". ${valid}`);
  }
  const hidden = `its name has ${name.length} characters and is hidden because it may be a secret`;
  return argumentError(
    `an unknown option of ${prefix}…`,
    `Unknown option "${prefix}…" (${hidden}). ${valid}`,
  );
}

function namesOf(shape: object): string {
  return Object.keys(shape).join(", ");
}
