import type { Instant } from "../base/instant.js";
import type { Facts } from "../cache/entry-table.js";
import type { Validation } from "./validation.js";

/** A validation result, with its supporting data if it is `valid`. */
export interface ValidationResult {
  readonly validation: Validation;
  readonly grounds?: Grounds;
}

/**
 * The data of a valid response, and the send time of its request, from which its durations count.
 */
export interface Grounds {
  readonly facts: Facts;
  readonly sentAt: Instant;
}
