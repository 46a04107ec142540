import { partitionOf } from "#server/session/partition.ts";
import { formatToken, mintSessionId, randomSecret, tokenDigest } from "#server/session/token.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";

import type { Bench } from "../runner/scenario.ts";
import type { SeededSession } from "../runner/seed.ts";
import { seedHotSet, type BenchInstance } from "./instance.ts";

/** KEYS: the original, then the key prefixes of records and indexes. ARGV: id, digest, … */
const COPY = `
local token, family, created, facts =
  unpack(redis.call('HMGET', KEYS[1], 'token', 'family', 'created', 'facts'))
local original_id = KEYS[1]:sub(#KEYS[2] + 1)
for at = 1, #ARGV, 2 do
  local id, digest = ARGV[at], ARGV[at + 1]
  local key, subject = KEYS[2] .. id, id:sub(3)
  redis.call('COPY', KEYS[1], key)
  redis.call('HSET', key, 'token', digest, 'subject', subject, 'facts', (facts:gsub(original_id, id)),
    'family', (family:gsub(token:sub(1, 16), digest:sub(1, 16))))
  redis.call('ZADD', KEYS[3] .. subject, created, id)
end`;

/** The sentence for the report of a scenario that uses copies. */
export const COPIES_NOTE =
  "The first 1,000 sessions are created through the authority. The other sessions are copies made directly in Redis, each with its own id, token, subject and index entry. The copies are not scheduled for background expiry.";

/** Seeds `count` sessions, a multiple of the hot set, far faster than creating them would. */
export async function seedByCopying(
  bench: Bench,
  instance: BenchInstance,
  count: number,
): Promise<SeededSession[]> {
  const originals = await seedHotSet(bench, instance);
  const keys = createKeySpace("cc:");
  const all = [...originals];
  for (const original of originals) {
    const partition = partitionOf(original.sessionId);
    const secret = randomSecret();
    const copies = Array.from({ length: count / originals.length - 1 }, () => {
      const sessionId = mintSessionId(partition);
      return { subject: original.subject, sessionId, token: formatToken(sessionId, secret) };
    });
    await instance.redis.admin.eval(
      COPY,
      3,
      keys.session(partition, original.sessionId),
      keys.session(partition, ""),
      keys.index(partition, ""),
      ...copies.flatMap(({ sessionId, token }) => [sessionId, tokenDigest(token)]),
    );
    all.push(...copies);
    bench.progress(`seeding: ${10 * Math.floor((10 * all.length) / count)} %`);
  }
  return all;
}
