import type { RedisCredentials } from "../connection/login.ts";
import type { RedisTarget } from "../connection/redis-url.ts";
import { shakeHands } from "../connection/socket.ts";
import type { NodeState } from "./node-state.ts";

/**
 * Shows the certificates of the Redis replicas to `onHandshake`. Behind a single endpoint, their
 * addresses are private to the provider, so they are left alone.
 */
export async function shakeHandsWithReplicas(
  target: RedisTarget,
  states: readonly NodeState[],
  credentials: (() => RedisCredentials) | undefined,
): Promise<void> {
  if (!target.tls || target.kind === "single" || credentials === undefined) return;
  const replicas = states
    .flatMap(({ info }) => [...info.values()])
    .map((value) => /^ip=([^,]+),port=(\d+),/.exec(value) ?? [])
    .map(([, host = "", port]) => ({ host, port: Number(port) }))
    .filter(({ port }) => port > 0 && port < 65_536);
  await Promise.all(replicas.map((address) => shakeHands(target, address, credentials)));
}
