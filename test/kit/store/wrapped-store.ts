import type { AuthorityOptions } from "#server/authority/create-authority.ts";
import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import type { SessionStore } from "#server/store/session-store.ts";
import type { Store } from "#server/store/store.ts";

type Method = Exclude<keyof SessionStore, "held">;

/** Hooks around each session store call, which can count, delay or fail it. */
export interface Intercept {
  /** Runs before the store call, with its command. If it throws, the store is not called. */
  before?: ((method: Method, command?: unknown) => void | Promise<void>) | undefined;
  /**
   * Runs after the store call. If it throws, the handler sees an error although the call took
   * effect.
   */
  after?: ((method: Method) => void | Promise<void>) | undefined;
}

type CreateStore = NonNullable<AuthorityOptions["createStore"]>;

/**
 * The store that the tests of test/api/rpc use. `test/store/redis/use-store.ts` runs the same
 * files with another one.
 */
export const storeUnderTest: { create: CreateStore } = { create: createMemoryStore };

/** Copies a store's methods into a plain object, so that a test can spread and override them. */
export function boundStore(store: Store): Store {
  return {
    kind: store.kind,
    sessions: store.sessions,
    log: store.log,
    audit: store.audit,
    setIncident: (command) => store.setIncident(command),
    exportArchive: (step) => store.exportArchive(step),
    readStatistics: (query) => store.readStatistics(query),
    start: () => store.start(),
    deploymentId: () => store.deploymentId(),
    health: () => store.health(),
    takeMinLatencyMs: () => store.takeMinLatencyMs(),
    now: () => store.now(),
    partitionTimesMs: () => store.partitionTimesMs(),
    mayReuseRevisions: store.mayReuseRevisions,
    replicate: (revisions, withinMs) => store.replicate(revisions, withinMs),
    stalePrimaryWindowMs: () => store.stalePrimaryWindowMs(),
    measure: () => store.measure(),
    close: () => store.close(),
  };
}

/** A store whose session methods go through `intercept`. */
export function wrappedStore(intercept: Intercept): CreateStore {
  return (options) => {
    const store = storeUnderTest.create(options);
    return { ...boundStore(store), sessions: wrap(store.sessions, intercept) };
  };
}

function wrap(sessions: SessionStore, intercept: Intercept): SessionStore {
  return new Proxy(sessions, {
    get(target, name) {
      if (name === "held") return target.held?.bind(target);
      const method = name as Method;
      const real = target[method].bind(target) as (...args: unknown[]) => Promise<unknown>;
      return async (...args: unknown[]) => {
        await intercept.before?.(method, args[0]);
        const result = await real(...args);
        await intercept.after?.(method);
        return result;
      };
    },
  });
}
