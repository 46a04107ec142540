// Three voting processes behind an Express application, on a Redis that denies CONFIG.

import { setTimeout as sleep } from "node:timers/promises";

import { expect, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../../kit/deployment/vitest.ts";
import { print } from "../../../kit/process/print.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import {
  BOUND_MS,
  ONLY_SUCCESSES,
  startTraffic,
  startVoters,
  statedBoundMs,
  WINDOW_MS,
} from "./voter-processes.ts";

it("fails no request while the replica is dead for two minutes", { timeout: 300_000 }, async () => {
  const fleet = await startVoters();
  const { next, voters, sessions } = fleet;
  const traffic = await startTraffic(fleet);
  const bounds = new Set<number>();

  await next.kill();
  const outage = sleep(120_000);
  for (const voter of voters) {
    await sleep(15_000);
    await voter.restart();
    await voter.untilServing();
    bounds.add(await statedBoundMs(sessions));
  }
  await outage;
  bounds.add(await statedBoundMs(sessions));

  const counts = await traffic.stop();
  print(JSON.stringify({ counts, bounds: [...bounds] }));
  expect(Object.keys(counts).sort()).toEqual(ONLY_SUCCESSES);
  expect([...bounds]).toEqual([BOUND_MS]);
});

it("serves cached pages through a failover of 20 s that also loses a voter", async () => {
  const fleet = await startVoters();
  const { old, next, voters } = fleet;
  const traffic = await startTraffic(fleet, 60_000);
  await sleep(3_000);
  await next.untilReplicaOf(old);

  await Promise.all([old.kill(), voters[0].kill()]);
  await sleep(20_000);
  await next.admin.replicaof("NO", "ONE");
  for (const { endpoint } of voters) endpoint.redirect(next.port);
  const switchedAtMs = performance.now();
  await eventually(() => traffic.loggedInAtMs() > switchedAtMs);
  await sleep(10_000);

  const counts = await traffic.stop();
  print(JSON.stringify({ counts }));
  expect(Object.keys(counts).filter((key) => key.startsWith("page"))).toEqual(["page 200"]);
});

it.each([1, 2])(
  "keeps the bound while %i of three stay with a writable old primary",
  async (count) => {
    const fleet = await startVoters();
    const { old, next, voters, sessions } = fleet;
    await startTraffic(fleet);
    const [onOld, onNew] = [deployment.sdk(voters[0]), deployment.sdk(voters[2])];
    const [majority, minority] = count === 1 ? [onNew, onOld] : [onOld, onNew];
    const first = await sessions.create({ subject: "ada" });
    const second = await sessions.create({ subject: "bob" });
    await Promise.all([onOld, onNew].map((client) => warmCache(client, first.token.reveal())));
    await old.admin.set("marker", "replicated");
    await old.admin.wait(1, 0);

    await next.admin.replicaof("NO", "ONE");
    for (const { endpoint } of voters.slice(count)) endpoint.redirect(next.port);
    await onOld.revoke({ sessionId: second.session.sessionId });
    const revoked = await eventually(() => majority.revoke({ sessionId: first.session.sessionId }));
    const revokedAtMs = performance.now();
    const dropping = msUntilDropped(minority, first.token.reveal(), revokedAtMs);
    await sleep(WINDOW_MS);
    await expect(minority.create({ subject: "eve" })).rejects.toThrow();
    const acceptedForMs = Math.round(await dropping);
    print(JSON.stringify({ count, acceptedForMs, bound: revoked.effectiveWithinMs }));
    expect(acceptedForMs).toBeLessThanOrEqual(revoked.effectiveWithinMs);

    for (const { endpoint } of voters) endpoint.targetPort = next.port;
    for (const { token } of [first, second]) {
      await eventually(async () => (await validationOutcome(onNew, token.reveal())) === "revoked");
    }
  },
);
