import { randomBytes } from "node:crypto";

import { systemClock } from "#server/base/clock.ts";
import { subjectPartition } from "#server/session/partition.ts";
import { DEFAULT_POLICY } from "#server/session/policy.ts";
import { mintSessionId } from "#server/session/token.ts";
import type { ListCursor } from "#server/store/commands/read-sessions.ts";
import { createRedisStore } from "#server/store/redis/redis-store.ts";
import type { Store } from "#server/store/store.ts";

import type { SessionApi } from "../../test/kit/clients/session-api.ts";
import { Deployment } from "../../test/kit/deployment/deployment.ts";
import { keyedConfiguration } from "../../test/kit/deployment/encryption-keys.ts";
import type { Bench } from "../runner/scenario.ts";
import { TENANT } from "../runner/seed.ts";
import { type BenchRedis, startRedis } from "../runner/servers.ts";
import { createTokenDigest, createCommand, type SessionRef } from "./store-commands.ts";

/** The reaper is off, so that its scripts are not measured. */
const STORE_OPTIONS = { namespace: "cc:", reapIntervalMs: 0, commandTimeoutMs: 10_000 };

export const AUDIT = { method: "CreateSession", caller: "bench" };

export interface BenchStore extends Pick<BenchRedis, "admin"> {
  readonly store: Store;
}

/** Starts a Redis and a store on it, without an authority instance. */
export async function startStore(bench: Bench, { pubSub = true } = {}): Promise<BenchStore> {
  const { url, admin } = await startRedis(bench);
  const store = createRedisStore({
    ...STORE_OPTIONS,
    url,
    pubSub,
    clock: systemClock,
    maxStalenessMs: 3_000,
    logRetention: 10_000,
    dangerousRedis: true,
  });
  bench.defer(() => store.close());
  await store.start();
  return { store, admin };
}

/** Creates an audited session, without a limit on the subject's sessions. */
export async function createInStore(
  store: Store,
  subject: string,
  dataBytes = 200,
): Promise<SessionRef & { readonly cursor: ListCursor }> {
  const sessionId = mintSessionId(subjectPartition(TENANT, subject));
  const session = { subject, sessionId, tokenDigest: createTokenDigest() };
  const result = await store.sessions.create({
    ...createCommand(session),
    data: randomBytes(dataBytes),
    audit: AUDIT,
    policy: { ...DEFAULT_POLICY, maxSessionsPerSubject: 0 },
  });
  if (result.kind !== "created") throw new Error(`Cannot create a session: ${result.kind}`);
  return { ...session, cursor: result.record };
}

/** Starts an authority instance in this process. It encrypts sessions if `keyId` is set. */
export async function startWithKey(
  bench: Bench,
  { url }: BenchRedis,
  keyId: string | undefined,
): Promise<SessionApi> {
  const deployment = new Deployment();
  bench.defer(() => deployment.stop());
  const keys = { ids: keyId === undefined ? [] : [keyId], write: keyId };
  const { api } = await deployment.startAuthority({
    configuration: keyedConfiguration(deployment, keys),
    redis: { ...STORE_OPTIONS, url },
  });
  return api;
}

/** A typical browser. */
export const DEVICE = {
  id: "4f6c2a0e-8d1b-4c57-9e3a-7b5d1f0c9a21",
  name: "",
  ipAddress: "192.0.2.7",
  userAgent: "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0",
};

/** Returns four attributes whose keys and values add up to `bytes`. */
export function attributesOf(bytes: number, letter = "x"): Map<string, string> {
  const keys = bytes === 0 ? [] : ["ui_state/a", "ui_state/b", "ui_state/c", "ui_state/d"];
  return new Map(keys.map((key) => [key, letter.repeat(bytes / 4 - key.length)]));
}
