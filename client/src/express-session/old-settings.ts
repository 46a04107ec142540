/* Reads the options of an express-session store, which no interface defines. */

/** The timeout after which a store deletes an idle session. */
export interface OldTimeout {
  /** The store's name for it. */
  readonly option: string;
  readonly ms: number;
  /** True if it also applies to a session whose cookie has a lifetime. */
  readonly overridesCookie: boolean;
}

/** A store keeps its options either as properties or in `options`. */
export function settingsOf(store: object): Readonly<Record<string, unknown>> {
  return { ...store, ...(Reflect.get(store, "options") as object | undefined) };
}

export function timeoutOf(store: object | undefined): OldTimeout | undefined {
  const settings = store ? settingsOf(store) : {};
  const option = ["ttl", "expiration", "expires"].find((key) => Number(settings[key]) > 0);
  if (option === undefined || Boolean(settings["disableTTL"])) return undefined;
  // memorystore counts `ttl` in ms. It, connect-memcached and connect-typeorm prefer `ttl` to the cookie's lifetime.
  const isMemorystore = "checkPeriod" in settings;
  const { constructor } = store as { constructor?: { name: string } };
  return {
    option,
    ms: Number(settings[option]) * (option === "ttl" && !isMemorystore ? 1_000 : 1),
    overridesCookie:
      isMemorystore || ["MemcachedStore", "TypeormStore"].includes(constructor?.name ?? ""),
  };
}
