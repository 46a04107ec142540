import type { RedisStoreOptions } from "#server/store/redis/redis-store.ts";
import { ValidationOutcome } from "@coatcheck/proto";

import type { Instance } from "../../../kit/deployment/deployment.ts";
import { deployment } from "../../../kit/deployment/vitest.ts";
import type { EnterpriseRedis } from "../../../kit/redis/enterprise.ts";
import { eventually } from "../../../kit/time/eventually.ts";

export const L_MS = 3_000;
export const enterprise = { limitBytes: 2 ** 30 };
export const POLICIES = [
  ["a single endpoint", 1],
  ["the OSS cluster policy", 2],
] as const;

type Caller = Pick<Instance, "api">;

/** Starts an instance on an endpoint of its own, and waits until it has read every partition. */
export async function startInstance(
  service: EnterpriseRedis,
  options: Partial<RedisStoreOptions> = {},
) {
  const endpoint = await service.endpoint();
  const instance = await deployment.startAuthority({
    maxStalenessMs: L_MS,
    redis: { url: endpoint.url, enterprise, dangerousRedis: false, ...options },
  });
  await eventually(async () => (await instance.api.sync()).heads.length === 16);
  return Object.assign(instance, { endpoint });
}

/** Returns the tokens of new sessions, each of another user. */
export async function logIn({ api }: Caller, count: number, name = "user"): Promise<string[]> {
  const tokens: string[] = [];
  while (tokens.length < count) {
    tokens.push((await api.create({ subject: `${name}-${tokens.length}` })).token);
  }
  return tokens;
}

export async function logOut({ api }: Caller, tokens: readonly string[]): Promise<void> {
  for (const value of tokens) await api.revoke({ target: { $case: "token", value } });
}

export async function countValid({ api }: Caller, tokens: readonly string[]): Promise<number> {
  let count = 0;
  for (const token of tokens) {
    if ((await api.validate(token)).outcome === ValidationOutcome.VALID) count += 1;
  }
  return count;
}
