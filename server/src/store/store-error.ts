/**
 * The store could not complete a call. `applied` is `"no"` if the command was never sent or was
 * rejected, and `"unknown"` if it may have taken effect, for example after a timeout.
 */
export class StoreUnavailableError extends Error {
  override readonly name = "StoreUnavailableError";
  readonly applied: "no" | "unknown";

  constructor(message: string, applied: "no" | "unknown", options?: ErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/** The store has no capacity for the data that the call would add. Nothing was applied. */
export class StoreFullError extends Error {
  override readonly name = "StoreFullError";
}

/**
 * The store's log has not reached a revision that the caller has already seen. Nothing was applied.
 */
export class StoreBehindError extends Error {
  override readonly name = "StoreBehindError";
}

/** The data was written by a newer server. Nothing was applied. */
export class UnsupportedSchemaError extends Error {
  override readonly name = "UnsupportedSchemaError";
}

/** No configured key decrypts a session's attributes. Nothing was applied. */
export class KeyUnavailableError extends Error {
  override readonly name = "KeyUnavailableError";
  readonly sessionId: string;
  readonly keyId: string;

  constructor(sessionId: string, keyId: string) {
    super("Cannot decrypt the session's attributes with any key in encryption.keys");
    this.sessionId = sessionId;
    this.keyId = keyId;
  }
}
