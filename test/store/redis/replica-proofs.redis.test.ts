// Checks the pace of the probes that renew a replication proof, when Redis cannot give one.

import { once } from "node:events";
import { setImmediate as nextTurn } from "node:timers/promises";

import { connectOnce } from "#server/store/redis/connection/connect-once.ts";
import { createScriptClient } from "#server/store/redis/connection/create-client.ts";
import { PrimaryProofs } from "#server/store/redis/connection/primary-proofs.ts";
import { UnverifiedPrimaryError } from "#server/store/redis/connection/redis-error.ts";
import { parseRedisUrl } from "#server/store/redis/connection/redis-url.ts";
import { PROBE_GAP_MS, replicaProofs } from "#server/store/redis/connection/replica-proofs.ts";
import { createKeySpace } from "#server/store/redis/scripts/keys.ts";
import { describe, expect, it, onTestFinished, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { withLogin } from "../../kit/redis/start-redis.ts";

const CALL = { partition: 0, attempt: "read a session" };

describe.each(["single", "cluster"] as const)("a replication proof on a %s Redis", (kind) => {
  /** Connects to a primary that requires a replica and has none. */
  async function connect(waitMaxMs: number, rules: readonly string[] = []) {
    const config = { "min-replicas-to-write": "1" };
    const redis = await deployment.startRedis({ topology: kind, config, primaries: 1 });
    const [{ admin }] = redis.servers;
    await admin.call("ACL", "SETUSER", "app", "on", ">pw", "~*", "&*", "+@all", ...rules);
    const target = parseRedisUrl(withLogin(redis.url, "app:pw"));
    const client = createScriptClient(target, { name: "test", commandTimeoutMs: 30_000 });
    const keys = createKeySpace("cc:");
    const proofs = new PrimaryProofs(
      replicaProofs({ client, keys, timeoutMs: waitMaxMs, declaration: undefined }),
    );
    onTestFinished(() => {
      proofs.reset(0);
      client.disconnect();
    });
    await connectOnce(client);
    return { client, proofs, probes: vi.spyOn(client, "pipeline") };
  }

  it("lets the event loop run while the connection is closed, and ends at a reset", async () => {
    const { client, proofs, probes } = await connect(10_000);
    client.disconnect();
    await once(client, "end");

    const renewal = proofs.renew(CALL).catch((error: unknown) => error);
    await nextTurn();
    proofs.reset(0);

    expect(await renewal).toBeInstanceOf(UnverifiedPrimaryError);
    expect(probes.mock.calls.length).toBeLessThan(10);
  });

  it("does not flood a Redis that denies WAIT", async () => {
    const { proofs, probes } = await connect(500, ["-wait"]);

    await expect(proofs.renew(CALL)).rejects.toThrow(UnverifiedPrimaryError);

    // A timer may fire up to 1 ms early.
    expect(probes.mock.calls.length).toBeLessThanOrEqual(3 + 500 / (PROBE_GAP_MS - 1));
  });
});
