import type { Rotation, SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, inject, it } from "vitest";

import { msUntilDropped, validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { productionDeployment as deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

/*
 * Two instances that share only Redis. The watchers of one see the other's changes within
 * milliseconds while Pub/Sub and the stream work, and within L if neither does.
 */

const L_MS = 1_000;

describe.each([
  { name: "without faults", pubSub: true, streamBlocked: false },
  { name: "with Pub/Sub disabled and the stream blocked", pubSub: false, streamBlocked: true },
])("two instances on one Redis, $name", ({ name, pubSub, streamBlocked }) => {
  let issuer: SessionClient;
  let service: SessionClient;

  beforeEach(async () => {
    const options = { maxStalenessMs: L_MS, redis: { url: inject("redisUrl"), pubSub } };
    const [a, b] = await Promise.all([
      deployment.startAuthority(options),
      deployment.startAuthority(options),
    ]);
    const streamToB = await deployment.startProxy(b);
    if (streamBlocked) streamToB.cut();
    issuer = deployment.sdk(a, { deadlineMs: 10_000 });
    service = deployment.sdk(b, { watchTarget: streamToB.address, deadlineMs: 10_000 });
    await service.ready({ signal: AbortSignal.timeout(60_000) });
  });

  it("a session created through A validates through B; revoked through A, B's SDK drops it", async () => {
    const created = await issuer.create({ subject: "ada" });
    const token = created.token.reveal();
    await warmCache(service, token);
    if (!streamBlocked) await eventually(() => service.status().isStreaming);

    const sentAtMs = performance.now();
    const dropped = msUntilDropped(service, token, sentAtMs);
    const revoked = await issuer.revoke({ sessionId: created.session.sessionId });
    const committedAfterMs = performance.now() - sentAtMs;
    const droppedAfterMs = await dropped;

    process.stdout.write(
      `${name}: revoke OK after ${committedAfterMs.toFixed(1)} ms, ` +
        `dropped after ${droppedAfterMs.toFixed(1)} ms (bound ${String(L_MS)} ms)\n`,
    );
    expect(revoked).toMatchObject({ found: true, alreadyRevoked: false });
    // This is the guarantee (I1), with 5 % for this test's polling.
    expect(droppedAfterMs).toBeLessThanOrEqual(committedAfterMs + L_MS * 1.05);
    expect(await validationOutcome(service, token)).toBe("revoked");
    expect(service.status().isStreaming).toBe(!streamBlocked);
  });

  it("a LOGIN rotation through A invalidates the old token and its predecessor in B's SDK", async () => {
    const created = await issuer.create({ subject: "eve" });
    const stolen = created.token.reveal();
    await warmCache(service, stolen);
    const taken = await service.rotate(stolen, { trigger: "periodic" });
    const takenToken = tokenOf(taken);
    await warmCache(service, takenToken);

    const rotated = await issuer.rotate(takenToken, { trigger: "login", aal: 2 });

    for (const old of [stolen, takenToken]) {
      await eventually(() => service.peek(old)?.kind !== "valid");
      expect(await validationOutcome(service, old)).toBe("rotated");
      const again = await service.rotate(old, { trigger: "periodic" });
      expect(again).toMatchObject({ kind: "invalid", outcome: "rotated" });
    }
    expect(await validationOutcome(service, tokenOf(rotated))).toBe("valid");
  });

  it("a subject's revocation exempts the current session, in B's SDK too", async () => {
    const [here, there] = await Promise.all([
      issuer.create({ subject: "ada" }),
      issuer.create({ subject: "ada" }),
    ]);
    await warmCache(service, here.token.reveal());
    await warmCache(service, there.token.reveal());

    await issuer.revokeSubject("ada", { exceptSessionId: here.session.sessionId });
    const dropped = msUntilDropped(service, there.token.reveal(), performance.now());

    await expect(dropped).resolves.toBeLessThanOrEqual(L_MS * 1.05);
    expect(await validationOutcome(service, there.token.reveal())).toBe("revoked");
    expect(await validationOutcome(service, here.token.reveal())).toBe("valid");
    // The cutoff does not cover a login that follows it at the other instance.
    const later = await service.create({ subject: "ada" });
    expect(await validationOutcome(service, later.token.reveal())).toBe("valid");
  });
});

function tokenOf(rotation: Rotation): string {
  if (rotation.kind !== "rotated") throw new Error(`Not rotated: ${rotation.outcome}`);
  return rotation.token.reveal();
}
