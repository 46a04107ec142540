/**
 * The store could not answer. `applied` says what is known of the effect:
 * `"no"` where the command was never sent or was refused, `"unknown"` where it
 * was sent and no answer came.
 */
export class StoreUnavailableError extends Error {
  override readonly name = "StoreUnavailableError";
  readonly applied: "no" | "unknown";

  constructor(message: string, applied: "no" | "unknown", options?: ErrorOptions) {
    super(message, options);
    this.applied = applied;
  }
}

/** The store has no room for what the call would add. Nothing was applied. */
export class StoreFullError extends Error {
  override readonly name = "StoreFullError";
}

/** The store has not seen a revision that the caller has seen. Nothing was applied. */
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
