import {
  StoreBehindError,
  StoreFullError,
  StoreUnavailableError,
  UnsupportedSchemaError,
} from "./store-error.js";

/** The errors that can tell a caller that nothing was applied. */
const REFUSALS = [StoreUnavailableError, StoreFullError, StoreBehindError, UnsupportedSchemaError];

/**
 * Awaits a later step of a call that has already changed something. A store error is converted to
 * "outcome unknown", because it must not claim that nothing was applied (R5).
 */
export async function afterFirstEffect<Answer>(step: Promise<Answer>): Promise<Answer> {
  try {
    return await step;
  } catch (error) {
    throw error instanceof Error && REFUSALS.some((refusal) => error instanceof refusal)
      ? new StoreUnavailableError(error.message, "unknown")
      : error;
  }
}
