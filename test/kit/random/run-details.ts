import * as fc from "fast-check";

/** Runs a property and returns the details of the run. A counterexample does not make it throw. */
export async function runDetails<Values>(
  property: fc.Property<Values>,
  parameters: fc.Parameters<Values> = {},
): Promise<fc.RunDetails<Values>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Values>>();
  const plugins = [...(parameters.plugins ?? []), () => ({ onAllRunsComplete: resolve })];
  // `assert` rejects after the plugin has the details, unless the run could not take place.
  await Promise.race([promise, fc.assert(property, { ...parameters, plugins })]);
  return await promise;
}
