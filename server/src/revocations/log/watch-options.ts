/** The limits and intervals of the revocation watch streams. */
export interface WatchOptions {
  /** The staleness bound L in ms. The intervals that clients rely on are fractions of it. */
  readonly maxStalenessMs: number;
  /**
   * The number of recent events buffered in memory per partition. A watcher that is further behind
   * reads from the store. Each buffered event takes about 300 bytes.
   *
   * @default 4096
   */
  readonly ringCapacity: number;
  /**
   * The age at which an event leaves the buffers in memory, in ms, as it leaves the store.
   *
   * @default Infinity
   */
  readonly logRetentionMs: number;
  /**
   * How often every partition's log is polled, in ms. This bounds the delivery delay if all Pub/Sub
   * notifications are lost.
   *
   * @default 100
   */
  readonly pullIntervalMs: number;
  /**
   * The minimum interval between log reads of one partition that Syncs trigger, in ms. It bounds
   * the load that Syncs put on the store, however many clients send them.
   *
   * @default 20
   */
  readonly syncPullSpacingMs: number;
  /**
   * The lower bound on how many streams may write in one turn of the event loop. A higher value
   * delays other calls for longer while events are being sent.
   *
   * @default 32
   */
  readonly streamsPerTurnMin: number;
  /**
   * The maximum number of open watch streams. Each takes a few KB and some event loop time.
   *
   * @default 10000
   */
  readonly watchersMax: number;
  /**
   * The age at which a stream is asked to reconnect, in ms, so that load rebalances after a
   * scale-out. Each stream's age limit is shortened by up to 10 % of jitter.
   *
   * @default 1800000
   */
  readonly watchAgeMaxMs: number;
  /**
   * The time that a client has to reconnect after its stream reaches the maximum age, in ms.
   *
   * @default 5000
   */
  readonly reconnectWithinMs: number;
}

/** A Sync waits for the next poll only if the bound in effect spans this many polls (P-101). */
export const POLLS_PER_BOUND = 15;

/** The maximum number of events per message, so that one message does not delay others. */
export const FRAME_EVENTS_MAX = 256;

/** The maximum size of the events in one message. A single larger event is sent on its own. */
export const FRAME_BYTES_MAX = 32 * 1024;

/** The maximum number of events per pull, which is also the store's limit. */
export const PULL_EVENTS_MAX = 1000;

/** The maximum number of events in a Sync response, as documented in the .proto file. */
export const SYNC_EVENTS_MAX = 1000;

/** How far before a partition's head a new client can look back, in events (P-174). */
export const PAST_EVENTS_MAX = 1000;

/** Fills in the defaults of omitted options. */
export function resolveWatchOptions(
  options: Pick<WatchOptions, "maxStalenessMs"> & Partial<WatchOptions>,
): WatchOptions {
  return {
    ringCapacity: 4096,
    logRetentionMs: Infinity,
    pullIntervalMs: 100,
    syncPullSpacingMs: 20,
    streamsPerTurnMin: 32,
    watchersMax: 10_000,
    watchAgeMaxMs: 1_800_000,
    reconnectWithinMs: 5000,
    ...options,
  };
}
