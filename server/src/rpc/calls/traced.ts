import type { SessionStore } from "../../store/session-store.js";
import { activeTraces, bindTraces } from "../../tracing/active-traces.js";

/**
 * Returns the environment for the call that begins now. For a sampled call its store is bound to
 * the trace, so that the scripts after a wait have spans too. Other calls get it as it is.
 */
export function traced<Environment extends { readonly store: SessionStore }>(
  environment: Environment,
): Environment {
  if (activeTraces().length === 0) return environment;
  const operations = Object.entries(environment.store) as [string, () => unknown][];
  const store = Object.fromEntries(operations.map(([name, run]) => [name, bindTraces(run)]));
  // A copy would freeze the members that follow the configuration file.
  return new Proxy(environment, {
    get: (target, name): unknown => (name === "store" ? store : Reflect.get(target, name)),
  });
}
