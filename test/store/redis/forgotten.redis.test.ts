import { partitionOf } from "#server/session/partition.ts";
import { mintSessionId } from "#server/session/token.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import type { SessionClient } from "@coatcheck/client";
import { Propagation } from "@coatcheck/proto";
import { Redis } from "ioredis";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { failure, type SessionApi } from "../../kit/clients/session-api.ts";
import { freshNamespace } from "../../kit/deployment/deployment.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

/*
 * Redis drops a session without an event if its clock jumps ahead or the key is deleted. Caches
 * retain the session by their own clocks, and a logout must still reach them (R1).
 */

const url = inject("redisUrl");
const EVERYWHERE = { propagation: Propagation.EVERYWHERE };

let namespace: string;
let api: SessionApi;
let cachingClient: SessionClient;

beforeEach(async () => {
  namespace = freshNamespace();
  const authority = await deployment.startAuthority({
    // EVERYWHERE waits for the staleness bound.
    ...PRODUCTION_TIMING.authority,
    limits: { emptyRevocationsPerCallerMax: 1, rateWindowMs: 600_000 },
    redis: { url, namespace },
  });
  api = authority.api;
  // A touch would find that the session is gone, and hide a missing event.
  cachingClient = deployment.sdk(authority, { touchFlushMs: 60_000 });
});

async function createAndDeleteRecord(): Promise<{ sessionId: string; token: string }> {
  const { session, token } = await api.create();
  const sessionId = session?.sessionId ?? "";
  await warmCache(cachingClient, token);
  const redis = new Redis(url);
  await redis.del(createKeySpace(namespace).session(partitionOf(sessionId), sessionId));
  redis.disconnect();
  return { sessionId, token };
}

describe("a session that Redis has forgotten", () => {
  it("is accepted by no cache once its revocation is everywhere (R1)", async () => {
    const { token } = await createAndDeleteRecord();

    const target = { $case: "token", value: token } as const;
    const answer = await api.revoke({ target, tenantId: "acme", ...EVERYWHERE });

    expect(answer).toMatchObject({ found: false, achieved: Propagation.EVERYWHERE });
    expect(cachingClient.peek(token)).toBeUndefined();
  });

  it("leaves the caches after a batch revocation without a tenant", async () => {
    const { sessionId, token } = await createAndDeleteRecord();

    const answer = await api.batchRevoke({ sessionIds: [sessionId], ...EVERYWHERE });

    expect(answer).toMatchObject({ notFound: 1, achieved: Propagation.EVERYWHERE });
    expect(cachingClient.peek(token)).toBeUndefined();
  });

  it("leaves the caches if it is revoked by its id from before a recovery", async () => {
    const { sessionId, token } = await createAndDeleteRecord();
    const former = (await api.create()).session?.sessionId ?? "";
    const target = { $case: "sessionId", value: former } as const;
    await api.revoke({ target });
    // A recovery writes this field.
    const redis = new Redis(url);
    await redis.hset(
      createKeySpace(namespace).session(partitionOf(former), former),
      "heir",
      sessionId,
    );
    redis.disconnect();

    await api.revoke({ target, ...EVERYWHERE });

    expect(cachingClient.peek(token)).toBeUndefined();
  });

  it("ends the connections that follow it", async () => {
    const { sessionId, token } = await createAndDeleteRecord();
    const { signal } = cachingClient.follow(token);
    const ended = new Promise((resolve) => {
      signal.addEventListener("abort", resolve);
    });

    await api.revoke({ target: { $case: "sessionId", value: sessionId } });
    await ended;

    expect(signal.reason).toMatchObject({ kind: "invalid", outcome: "not-found" });
  });
});

describe("revocations of sessions without a record", () => {
  it("are rate-limited, without blocking the revocation of an existing session (S-39)", async () => {
    const { session, token } = await api.create();
    const sessionId = session?.sessionId ?? "";
    const target = { $case: "sessionId", value: mintSessionId(partitionOf(sessionId)) } as const;
    await api.revoke({ target });

    expect(await failure(api.revoke({ target }))).toMatchObject({ reason: "RATE_LIMITED" });
    expect(await api.batchRevoke({ sessionIds: [target.value, sessionId] })).toMatchObject({
      revoked: 1,
      notFound: 1,
    });
    expect(await api.revokeSubject({ subject: "nobody" })).toMatchObject({
      revokedCountEstimate: 0n,
    });
    expect(await validationOutcome(cachingClient, token)).toBe("revoked");
  });
});
