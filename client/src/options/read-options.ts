import { argumentError, InvalidArgumentError, wrongValue } from "../base/invalid-argument.ts";
import { isPlainObject, type OptionValidator } from "./option-validators.ts";

/*
 * Validates the arguments of every public function before they are used.
 *
 * Values from JavaScript callers, forms or headers can be anything: an array instead of a string,
 * an object whose getters throw, or a misplaced token. Each option therefore has a validator
 * in a table next to its type. An invalid or unknown option throws an
 * `InvalidArgumentError`, and valid options are copied so that the caller cannot change them later.
 */

/**
 * A validator for each option of a call. Adding an option to the type without a validator is a
 * compile error.
 */
export type Schema<Options> = {
  readonly [Name in keyof Options]-?: OptionValidator<Exclude<Options[Name], undefined>>;
};

/** The unknown option names that are safe to show in an error. Any other name could be a secret. */
const SAFE_NAME = /^[A-Za-z]{1,32}$/;

/** Validates one argument. A value that throws when it is read is reported as invalid. */
export function readArgument<Value>(
  input: unknown,
  option: string,
  validator: OptionValidator<Value>,
): Value {
  try {
    return validator(input, option);
  } catch (thrown) {
    if (thrown instanceof InvalidArgumentError) throw thrown;
    throw argumentError(
      option,
      `Invalid ${option}: reading it threw an error. Pass plain data, without getters or proxies that throw`,
    );
  }
}

/** Validates the options of a call and returns a copy. */
export function readOptions<Options>(input: unknown, schema: Schema<Options>): Options {
  return readArgument(input, "options", objectValidator(schema, ""));
}

/** Creates the validator for a nested options object, such as `device`. */
export function nested<Options>(schema: Schema<Options>): OptionValidator<Options> {
  const validator: OptionValidator<Options> = (input, option, siblings) =>
    objectValidator(schema, `${option}.`)(input, option, siblings);
  return Object.assign(validator, { members: schema });
}

export function withRequired<Options>(
  required: readonly (keyof Options & string)[],
  schema: Schema<Options>,
): OptionValidator<Options> {
  const validator: OptionValidator<Options> = (input, option, siblings) => {
    const parsed = nested(schema)(input, option, siblings);
    for (const key of required) schema[key](parsed[key], `${option}.${key}`);
    return parsed;
  };
  return Object.assign(validator, { members: schema });
}

function objectValidator<Options>(
  schema: Schema<Options>,
  prefix: string,
): OptionValidator<Options> {
  const validators: Readonly<Record<string, OptionValidator<unknown>>> = schema;
  return (input, option, siblings = schema) => {
    if (!isPlainObject(input)) {
      throw wrongValue(option, `a plain object (valid keys: ${namesOf(schema)})`, input);
    }
    const parsed: Record<string, unknown> = {};
    for (const name of Object.keys(input)) {
      const validator = Object.hasOwn(validators, name) ? validators[name] : undefined;
      if (validator === undefined)
        throw unknownOption(prefix, name, adviceFor(name, schema, siblings));
      const value = input[name];
      // Keep the key of an explicit `undefined`, because some options distinguish it from absence.
      const isMissing = value === undefined && validator.rejectsUndefined !== true;
      parsed[name] = isMissing ? undefined : validator(value, prefix + name, schema);
    }
    // The cast is safe, because each member has passed the validator for its type.
    return parsed as Options;
  };
}

function unknownOption(prefix: string, name: string, valid: string): InvalidArgumentError {
  const shown = SAFE_NAME.test(name) ? prefix + name : undefined;
  if (shown !== undefined) return argumentError(shown, `Unknown option "${shown}". ${valid}`);
  const hidden = `its name has ${name.length} characters and is hidden because it may be a secret`;
  return argumentError(
    `an unknown option of ${prefix}…`,
    `Unknown option "${prefix}…" (${hidden}). ${valid}`,
  );
}

/** Lists the valid options, after the place of `name` on another level, such as `cookie.maxAge`. */
function adviceFor(name: string, schema: object, outer: object): string {
  const validators = Object.entries(outer as Schema<Record<string, unknown>>);
  const parent = validators.find(([, { members = {} }]) => Object.hasOwn(members, name));
  const place = Object.hasOwn(outer, name) ? name : parent && `${parent[0]}.${name}`;
  const hint = place === undefined ? "" : `It may belong in "${place}". `;
  return `${hint}Valid options: ${namesOf(schema)}`;
}

function namesOf(schema: object): string {
  return Object.keys(schema).join(", ");
}
