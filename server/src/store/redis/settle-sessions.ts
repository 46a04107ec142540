import type { SettleResult } from "../commands/settle-sessions.js";
import { mutate } from "./connection/mutation.js";
import type { RedisLink } from "./connection/redis-link.js";

/** Runs one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export async function settleSessions(
  link: RedisLink,
  partition: number,
  pauseMs: number,
): Promise<SettleResult> {
  const reply = await mutate(link, {
    script: "settle_sessions",
    attempt: "sweep revoked sessions",
    partition,
    keys: [],
    command: { pause: Math.ceil(pauseMs) },
  });
  return {
    settled: reply.number(0),
    nextInMs: reply.text(1) === "" ? undefined : reply.number(1),
  };
}
