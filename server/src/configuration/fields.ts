import { z } from "zod";

import { formatDuration, parseDuration } from "../base/duration.ts";
import { isTenantId, TENANT_ID_BOUND } from "./values.ts";

/*
 * The value types of the configuration file. Each describes its allowed values in a phrase that
 * completes "it must be …" in an error. The reference tables read that phrase from its metadata.
 */

/** An inclusive range of allowed values. */
export interface Bounds {
  readonly min: number;
  readonly max: number;
}

/** An inclusive range of allowed durations, in ms. */
export interface DurationBounds extends Bounds {
  /** If set, 0 is allowed although it is below `min`, and this phrase describes its meaning. */
  readonly zero?: string;
}

/** A duration such as 500ms, 30s, 30m, 12h or 30d, in ms. */
export function duration({ min, max, zero }: DurationBounds): z.ZodType<number> {
  const range = `${formatDuration(min)} to ${formatDuration(max)}`;
  const bound = zero === undefined ? range : `${range}, or 0s for ${zero}`;
  const error = `a duration from ${bound}, with a unit as in 30s or 12h`;
  return z
    .string({ error })
    .transform(parseDuration)
    .refine((ms) => (ms >= min && ms <= max) || (zero !== undefined && ms === 0), { error })
    .meta({ bound });
}

export function wholeNumber({ min, max }: Bounds): z.ZodType<number> {
  const error = `a whole number from ${min} to ${max}`;
  return z.int({ error }).min(min, { error }).max(max, { error }).meta({ bound: error });
}

/** The name of a policy or a caller. Its characters are restricted because it appears in logs. */
export function name(): z.ZodType<string> {
  const error = "1 to 64 characters from A-Z a-z 0-9 _ . -";
  return z
    .string({ error })
    .regex(/^[A-Za-z0-9_.-]{1,64}$/, { error })
    .meta({ bound: error });
}

export function tenantId(): z.ZodType<string> {
  const error = TENANT_ID_BOUND;
  return z.string({ error }).refine(isTenantId, { error }).meta({ bound: error });
}
