import type { RedisLink } from "./connection/redis-link.js";

/** Checks whether an unexpired idempotency record exists. */
export async function hasRequest(
  link: RedisLink,
  partition: number,
  key: string,
): Promise<boolean> {
  const reply = await link.run("has_request", {
    partition,
    attempt: "look up an idempotency record",
    keys: [link.keys.head(partition)],
    args: [JSON.stringify({ request: key })],
  });
  return reply === 1;
}
