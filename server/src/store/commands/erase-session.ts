/**
 * The result of erasing a session. `not-ended` means that the session is neither revoked nor
 * recorded as expired, so nothing was deleted.
 */
export type EraseResult = "erased" | "absent" | "not-ended";
