/** The authority instance has reached its limit of watch streams. */
export class TooManyWatchersError extends Error {
  override readonly name = "TooManyWatchersError";
}

/** The authority instance is shutting down and accepts no new streams. */
export class WatchDrainingError extends Error {
  override readonly name = "WatchDrainingError";
}
