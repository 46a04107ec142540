import { limitsSchema } from "#server/configuration/limits-schema.ts";
import {
  fileKeyOf,
  formatLimit,
  LIMIT_NAMES,
  LIMITS,
  resolveLimits,
} from "#server/configuration/limits.ts";
import { describe, expect, it } from "vitest";

const WITHOUT_CALLERS = { hasCallers: false };
const WITH_CALLERS = { hasCallers: true };
const PER_CALLER = LIMIT_NAMES.filter((name) => LIMITS[name].perCaller === true);

describe("the limits", () => {
  it("are off per caller unless callers are configured or the limit is set explicitly", () => {
    const local = resolveLimits({}, WITHOUT_CALLERS);

    expect(PER_CALLER.map((name) => local[name])).toEqual(PER_CALLER.map(() => 0));
    expect(resolveLimits({ createsPerSubjectMax: 5 }, WITHOUT_CALLERS).createsPerSubjectMax).toBe(
      5,
    );
    expect(PER_CALLER).toContain("createsPerCallerMax");
  });

  it("have their defaults if callers are configured", () => {
    const limits = resolveLimits({}, WITH_CALLERS);

    expect(limits).toEqual(
      Object.fromEntries(LIMIT_NAMES.map((name) => [name, LIMITS[name].default])),
    );
    expect(limits).toMatchObject({
      metadataBytesMax: 8192,
      receiveBytesMax: 256 * 1024,
      streamsPerConnectionMax: 256,
      queueDelayTargetMs: 50,
      streamsPerPeerMax: 1024,
    });
  });

  it.each(LIMIT_NAMES)(
    "%s has a default within its bounds, and rejects values outside them",
    (name) => {
      const { min, max } = LIMITS[name];

      expect(resolveLimits({ [name]: min }, WITH_CALLERS)[name]).toBe(min);
      expect(resolveLimits({ [name]: max }, WITH_CALLERS)[name]).toBe(max);
      expect(LIMITS[name].default).toBeGreaterThanOrEqual(min);
      expect(LIMITS[name].default).toBeLessThanOrEqual(max);
      for (const wrong of [min - 1, max + 1, min + 0.5, NaN]) {
        expect(() => resolveLimits({ [name]: wrong }, WITH_CALLERS)).toThrow(`limits.${name}`);
      }
    },
  );
});

describe("the limits section of the file", () => {
  it.each(LIMIT_NAMES)("accepts %s at its bounds and rejects it beyond them", (name) => {
    const { min, max } = LIMITS[name];
    const isDuration = name.endsWith("Ms");
    function parse(value: string | number): unknown {
      const written = isDuration ? value : Number(value);
      return limitsSchema.safeParse({ [fileKeyOf(name)]: written }).data;
    }

    expect(parse(formatLimit(name, min))).toEqual({ [name]: min });
    expect(parse(formatLimit(name, max))).toEqual({ [name]: max });
    expect(parse(isDuration ? `${min - 1}ms` : min - 1)).toBeUndefined();
    expect(parse(isDuration ? `${max / 1000 + 1}s` : max + 1)).toBeUndefined();
  });

  it("may be empty and refuses a key it does not know", () => {
    expect(limitsSchema.parse({})).toEqual({});
    expect(limitsSchema.safeParse({ creates_per_caler_max: 1 }).success).toBe(false);
    expect(limitsSchema.safeParse({ createsPerCallerMax: 1 }).success).toBe(false);
  });

  it("accepts the values as the reference table formats them", () => {
    for (const name of LIMIT_NAMES) {
      const written = formatLimit(name, LIMITS[name].default);
      const value = name.endsWith("Ms") ? written : Number(written);
      expect(limitsSchema.parse({ [fileKeyOf(name)]: value })).toEqual({
        [name]: LIMITS[name].default,
      });
    }
  });
});
