// `coatcheck --help` loads this module, so it imports nothing.

/** The default tenant of test sessions. */
export const TENANT = "bench";

/** The limit for `--subjects`. All requests are in one JSON file, which ghz holds in memory. */
export const SUBJECTS_MAX = 500_000;

export const WORKLOAD_NAMES = [
  ...["validate-hot", "validate-uniform", "stepped", "batch", "create", "rotate", "revoke"],
  ...["watch", "mixed"],
];

/**
 * The ghz flags that shape the load. The others would change the requests, which the check and the
 * cleanup depend on, or write tokens and the service key to a file.
 */
export const GHZ_FLAGS = [
  ...["async", "rps", "total", "timeout", "duration", "max-duration", "load-*", "concurrency"],
  ...["concurrency-*", "connections", "connect-timeout", "keepalive", "cpus", "lb-strategy"],
  ...["enable-compression", "no-async"],
].map((name) => `--${name}`);
