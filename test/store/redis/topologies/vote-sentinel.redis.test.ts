// Three voting processes that find their primary through Redis Sentinel.

import { setTimeout as sleep } from "node:timers/promises";

import { expect, it } from "vitest";

import { validationOutcome } from "../../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../../kit/deployment/vitest.ts";
import { print } from "../../../kit/process/print.ts";
import { withLeastPrivilege } from "../../../kit/redis/acl.ts";
import { withLogin } from "../../../kit/redis/start-redis.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import {
  BOUND_MS,
  connectToAll,
  ONLY_SUCCESSES,
  startInstance,
  startTraffic,
  statedBoundMs,
  voting,
  WINDOW_MS,
} from "./voter-processes.ts";

it("serves again after a failover that leaves no replica, and keeps earlier revocations", async () => {
  // Only the first Sentinel starts a failover, so their election cannot split.
  const downAfterMs = [3_000, 60_000, 60_000];
  const redis = await deployment.startRedis({ topology: "sentinel", replicas: 1, downAfterMs });
  await Promise.all(redis.servers.map(({ url }) => withLeastPrivilege(url)));
  const url = withLogin(redis.url, "coatcheck:password");
  const voters = await Promise.all([0, 1, 2].map((name) => startInstance(url, voting(name))));
  const sessions = await connectToAll(voters);
  const old = await redis.primary();
  const live = await sessions.create({ subject: "ada" });
  const replicated = await sessions.create({ subject: "bob" });
  const lost = await sessions.create({ subject: "eve" });
  await sessions.revoke({ sessionId: replicated.session.sessionId });
  await old.admin.set("marker", "replicated");

  const resumeReplica = await redis.isolate(old);
  await old.admin.set("marker", "lost");
  await sessions.revoke({ sessionId: lost.session.sessionId });
  await old.kill();
  resumeReplica();
  await eventually(async () => (await redis.primary()) !== old);
  await Promise.all(voters.map((voter) => voter.untilServing()));
  // A login cannot be checked until the client's next Sync has shown it the new generation.
  await sessions.ready();
  const promoted = await redis.primary();

  expect(await promoted.admin.get("marker")).toBe("replicated");
  expect(await promoted.admin.info("replication")).toContain("connected_slaves:0");
  // The service must outlast any proof from before the failover.
  const traffic = await startTraffic({ sessions });
  await sleep(WINDOW_MS + 1_000);
  const counts = await traffic.stop();
  print(JSON.stringify({ counts }));
  expect(Object.keys(counts).sort()).toEqual(ONLY_SUCCESSES);
  for (const voter of voters) {
    // A new client has no cache, so the instance itself decides.
    const client = deployment.sdk(voter);
    const outcomes = await Promise.all(
      [live, replicated, lost].map(({ token }) => validationOutcome(client, token.reveal())),
    );
    expect(outcomes).toEqual(["valid", "revoked", "revoked"]);
    expect(await statedBoundMs(client)).toBe(BOUND_MS);
  }
});
