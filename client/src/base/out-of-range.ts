import { InvalidArgumentError } from "./invalid-argument.js";

/*
 * The first release threw a RangeError for a number out of bounds and the second a TypeError, and
 * programs test for either with `instanceof`. No prototype chain contains both classes. So the error
 * stays a TypeError, and `RangeError[Symbol.hasInstance]` is extended to recognize exactly these
 * errors. That happens when the first one is created: a process with valid options is not affected.
 */

let errors: WeakSet<WeakKey> | undefined;

/** Creates an `InvalidArgumentError` for which `instanceof RangeError` is true as well. */
export function outOfRange(option: string, expected: string): InvalidArgumentError {
  const error = new InvalidArgumentError(option, expected);
  (errors ??= extendRangeError()).add(error);
  return error;
}

function extendRangeError(): WeakSet<WeakKey> {
  const recognized = new WeakSet();
  const previous = RangeError[Symbol.hasInstance];
  // Unlike Object.defineProperty, this does not throw if the built-in classes are frozen.
  Reflect.defineProperty(RangeError, Symbol.hasInstance, {
    configurable: true,
    value(this: unknown, value: WeakKey): boolean {
      // Subclasses of RangeError inherit this method and must not match.
      return (this === RangeError && recognized.has(value)) || previous.call(this, value);
    },
  });
  return recognized;
}
