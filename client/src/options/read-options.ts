import { argumentError, InvalidArgumentError, wrongValue } from "../base/invalid-argument.js";
import { isPlainObject, type Kind } from "./option-validators.js";

/*
 * Validates the arguments of every public function before they are used.
 *
 * Values from JavaScript callers, forms or headers can be anything: an array instead of a string,
 * an object whose getters throw, or a misplaced token. Each option therefore has a validator
 * (`Kind`) in a table next to its type. An invalid or unknown option throws an
 * `InvalidArgumentError`, and valid options are copied so that the caller cannot change them later.
 */

/**
 * A validator for each option of a call. Adding an option to the type without a validator is a
 * compile error.
 */
export type Shape<Options> = {
  readonly [Name in keyof Options]-?: Kind<Exclude<Options[Name], undefined>>;
};

/** The unknown option names that are safe to show in an error. Any other name could be a secret. */
const NAME_SHAPE = /^[A-Za-z]{1,32}$/;

/** Validates one argument. A value that throws when it is read is reported as invalid. */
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

/** Validates the options of a call and returns a copy. */
export function readOptions<Options>(given: unknown, shape: Shape<Options>): Options {
  return readArgument(given, "options", shaped(shape, ""));
}

/** Creates the validator for a nested options object, such as `device`. */
export function nested<Options>(shape: Shape<Options>): Kind<Options> {
  return (given, option) => shaped(shape, `${option}.`)(given, option);
}

/** Creates the validator for a nested object with required keys. */
export function having<Options>(
  required: readonly (keyof Options & string)[],
  shape: Shape<Options>,
): Kind<Options> {
  return (given, option) => {
    const read = nested(shape)(given, option);
    for (const key of required) shape[key](read[key], `${option}.${key}`);
    return read;
  };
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
      // Keep the key of an explicit `undefined`, because some options distinguish it from absence.
      const isMissing = value === undefined && kind.isNarrowing !== true;
      read[name] = isMissing ? undefined : kind(value, prefix + name);
    }
    // The cast is safe, because each member has passed the validator for its type.
    return read as Options;
  };
}

function unknownOption(prefix: string, name: string, shape: object): InvalidArgumentError {
  const valid = `Valid options: ${namesOf(shape)}`;
  const shown = NAME_SHAPE.test(name) ? prefix + name : undefined;
  if (shown !== undefined) return argumentError(shown, `Unknown option "${shown}". ${valid}`);
  const hidden = `its name has ${name.length} characters and is hidden because it may be a secret`;
  return argumentError(
    `an unknown option of ${prefix}…`,
    `Unknown option "${prefix}…" (${hidden}). ${valid}`,
  );
}

function namesOf(shape: object): string {
  return Object.keys(shape).join(", ");
}
