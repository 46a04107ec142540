/*
 * Holds the limits of the process as a whole that are no settings. Those that are settings are in
 * configuration/limits.ts, and whatever else is bounded has its constant where it is made.
 * docs/reference/limits.md lists those that a user can encounter.
 */

/** The size of the largest answer: a page of 500 sessions of 8 KiB each is below 5 MB. */
export const SEND_BYTES_MAX = 8 * 1024 * 1024;

/** The age at which a connection ends, ± 10 %, so that load spreads again after a scale-out. */
export const CONNECTION_AGE_MS = 30 * 60_000;

/** The time that calls left on an aged connection may take; a unary call takes a second. */
export const CONNECTION_AGE_GRACE_MS = 30_000;

/** The time after which a connection without a call is closed (S-41). */
export const CONNECTION_IDLE_MS = 15 * 60_000;

/** The time between two pings of a peer. A dead one is noticed within this and the next. */
export const KEEPALIVE_MS = 30_000;

/** The time that a peer has to answer a ping. */
export const KEEPALIVE_TIMEOUT_MS = 10_000;

/**
 * The greatest age of a watch whose connection shows no age. A watch is told to reconnect
 * when its connection reaches its age, because before that it would come back on the same
 * connection.
 */
export const WATCH_AGE_MAX_MS = 2 * CONNECTION_AGE_MS;

/**
 * The most revocations that wait until they have gone as far as was asked. One more is answered at
 * once, with how far it has come.
 */
export const WAITING_MAX = 1000;

/** The time that all of a drain may take. Kubernetes kills after 30 s. */
export const DRAIN_MS_MAX = 25_000;

/** The window over which watchers reconnect elsewhere when a replica drains. */
export const DRAIN_RECONNECT_MS = 5000;

/** The time that the answer to the last call has to leave: it takes a round trip. */
export const ANSWER_GRACE_MS = 250;

/** The time that the statuses of streams have to leave when the server closes. */
export const STATUS_GRACE_MS = 10;

/** The time that the last audit entries have to reach their file. Others write what is left. */
export const AUDIT_GRACE_MS = 1000;

/** The time that the last spans and metrics have to reach a collector, which may be dead. */
export const EXPORT_GRACE_MS = 2000;

/** The time within which every partition was read where a replica is ready (S-47). */
export const READY_WITHIN_MS = 1000;

/** The time between two looks at readiness. NOT_SERVING comes this much late (S-47: 2 s). */
export const READINESS_INTERVAL_MS = 250;

/** The time that a start waits for the store, so that the first health check can be SERVING. */
export const START_GRACE_MS = 500;
