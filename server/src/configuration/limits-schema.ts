import { z } from "zod";

import { duration, wholeNumber } from "./fields.ts";
import {
  fileKeyOf,
  isDuration,
  LIMIT_NAMES,
  type LimitName,
  type LimitOverrides,
  LIMITS,
} from "./limits.ts";

/**
 * The `limits` section of the configuration file. It lists only the limits that it overrides, and
 * `resolveLimits` supplies the defaults.
 */
export const limitsSchema = z
  .strictObject(
    Object.fromEntries(LIMIT_NAMES.map((name) => [fileKeyOf(name), fieldOf(name).optional()])),
  )
  .transform(toOverrides);

function fieldOf(name: LimitName): z.ZodType<number> {
  const { min, max } = LIMITS[name];
  return isDuration(name) ? duration({ min, max }) : wholeNumber({ min, max });
}

function toOverrides(section: Readonly<Record<string, number | undefined>>): LimitOverrides {
  const overrides: Partial<Record<LimitName, number>> = {};
  for (const name of LIMIT_NAMES) {
    const value = section[fileKeyOf(name)];
    if (value !== undefined) overrides[name] = value;
  }
  return overrides;
}
