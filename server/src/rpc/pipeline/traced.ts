import type { SessionStore } from "../../store/session-store.js";
import { activeTraces, bindTraces } from "../../telemetry/tracing/active-traces.js";

/**
 * Returns the environment to use for the current call. If the call is sampled, the store's methods
 * are bound to its trace, so that scripts that run after an `await` also get spans. Otherwise the
 * environment is returned unchanged.
 */
export function traced<Environment extends { readonly store: SessionStore }>(
  environment: Environment,
): Environment {
  if (activeTraces().length === 0) return environment;
  const operations = Object.entries(environment.store) as [string, () => unknown][];
  const store = Object.fromEntries(operations.map(([name, run]) => [name, bindTraces(run)]));
  // Use a proxy, because a copy would not see changes when the configuration file is reloaded.
  return new Proxy(environment, {
    get: (target, name): unknown => (name === "store" ? store : Reflect.get(target, name)),
  });
}
