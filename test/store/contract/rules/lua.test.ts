// Tests the Lua session rules in a real Redis. Each row runs as one script, assembled from the Lua
// libraries in the same way as the production scripts.

import { randomBase62 } from "#server/base/random.ts";
import { spliceLibraries } from "#server/store/redis/scripts/script-loader.ts";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, inject, it } from "vitest";

import type { Rule } from "./rule.ts";
import { RULES } from "./rules.ts";

const prefix = `rules:{${randomBase62(10)}}:`;
const head = `${prefix}head`;
const session = `${prefix}s:one`;
let redis: Redis;

beforeAll(() => {
  redis = new Redis(inject("redisUrl"));
});

afterAll(async () => {
  await redis.quit();
});

// Vitest cuts a `$name` title off at 40 characters, but prints `%s` in full.
describe.each(RULES.map((rule) => [rule.title, rule] as const))("in Lua, %s", (_title, rule) => {
  it.each(rule.rows.map((row) => [row.name, row] as const))(
    "%s",
    async (_name, { given, expected }) => {
      expect(await run(rule, given)).toEqual(expected);
    },
  );
});

/** Runs a rule's Lua code on an empty partition, and deletes the keys afterwards. */
async function run({ libraries, lua }: Rule, given: unknown): Promise<unknown> {
  const script = spliceLibraries(
    [
      ...libraries.map((library) => `-- @include lib/${library}.lua`),
      "local function answer(given)",
      lua,
      "end",
      "return cjson.encode(answer(cjson.decode(ARGV[1])))",
    ].join("\n"),
  );
  try {
    const known = [0, 0, 0];
    const answer = await redis.eval(script, 2, head, session, JSON.stringify(given), ...known);
    return JSON.parse(String(answer));
  } finally {
    await redis.del(head, session, `${prefix}log`);
  }
}
