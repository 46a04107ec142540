import type { Instant } from "../base/instant.js";
import type { Facts } from "../cache/entry-table.js";
import type { Validation } from "./validation.js";

/** An answer, with what it rests on where it is `valid`. */
export interface ValidationResult {
  readonly validation: Validation;
  readonly grounds?: Grounds;
}

/** The facts of a valid answer, and when they were asked for: their durations count from then. */
export interface Grounds {
  readonly facts: Facts;
  readonly sentAt: Instant;
}
