import type { AuthorityOptions } from "../authority/authority.ts";
import { silentLog } from "../base/log.ts";
import { openSettings } from "../configuration/live-settings.ts";
import { limitsOf } from "../configuration/settings.ts";
import { createMemoryStore } from "../store/memory/memory-store.ts";
import { StoreUnavailableError } from "../store/store-error.ts";

/**
 * Returns a factory for a memory store on `options.clock` that refuses session operations and Syncs
 * while `isDown` returns true. The log stays readable, so that no stream has to be reopened before
 * the authority is usable again.
 */
export function testStoreFactory(
  options: AuthorityOptions,
  isDown: () => boolean,
): NonNullable<AuthorityOptions["createStore"]> {
  function unlessDown<Args extends unknown[], Result>(work: (...args: Args) => Promise<Result>) {
    return async (...args: Args) => {
      if (isDown()) throw new StoreUnavailableError("The test simulates an outage", "no");
      return await work(...args);
    };
  }
  return (storeOptions) => {
    const { configurationPath: path, configurationText: text, clock } = options;
    const { current } = openSettings({ path, text, policies: {}, log: silentLog });
    const limits = limitsOf(current, options.limits);
    const store = createMemoryStore({
      ...storeOptions,
      clock: clock ?? storeOptions.clock,
      sessionsMax: limits.memorySessionsMax,
      requestsMax: limits.memoryRequestsMax,
    });
    for (const [name, operation] of Object.entries(store.sessions)) {
      Reflect.set(store.sessions, name, unlessDown(operation as () => Promise<unknown>));
    }
    // Every Sync reads the deployment id.
    store.deploymentId = unlessDown(store.deploymentId.bind(store));
    return store;
  };
}
