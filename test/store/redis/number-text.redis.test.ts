// Redis only: Lua has no integers, and formats large numbers with an exponent.

import { spliceLibraries } from "#server/store/redis/scripts/script-loader.ts";
import { Redis } from "ioredis";
import { describe, expect, inject, it } from "vitest";

describe("a script", () => {
  it.each([
    ["small", [0, -1, 1e9 - 1]],
    ["large", [1e9, 1e9 + 1, 2 ** 31, 2e15 - 1, 2 ** 52, 2 ** 53, 1e9]],
  ])("writes %s numbers with all their digits", async (_size, numbers) => {
    const calls = numbers.map((number) => `text(${number})`).join();
    const script = spliceLibraries(`-- @include lib/base.lua\nreturn { ${calls} }`);
    const redis = new Redis(inject("redisUrl"));

    try {
      expect(await redis.eval(script, 1, "head", 0, 0, 0)).toEqual(numbers.map(String));
    } finally {
      redis.disconnect();
    }
  });
});
