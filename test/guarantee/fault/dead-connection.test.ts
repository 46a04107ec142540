import type { SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { validationOutcome, warmCache } from "../../kit/clients/sdk.js";
import { deployment } from "../../kit/deployment/vitest.js";
import type { TcpProxy } from "../../kit/network/tcp-proxy.js";
import { eventually } from "../../kit/time/eventually.js";

/*
 * F-05, J-10 and J-11: a connection whose
 * peer went without a word. TCP takes minutes to notice and keepalive half a
 * minute; a client that goes on asking on it is down for as long, although the
 * authority is there and would take a new connection.
 */

const L_MS = 1_000;
/** The time from healing to answers that F-05 asks for, and how long there were none. */
const RECOVERY_MS = 2_000;
const BLACKHOLE_MS = 5_000;

let proxy: TcpProxy;
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  const authority = await deployment.startAuthority({ maxStalenessMs: L_MS });
  proxy = await deployment.startProxy(authority);
  issuer = deployment.sdk(authority);
  service = deployment.sdk(proxy);
  // Started without `ready`, so that the connection for calls is the last to be opened.
  service.peek(undefined);
  await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
});

describe("a connection whose peer is gone without a word", () => {
  it("is given up by Sync, by calls and by the stream, long before keepalive notices", async () => {
    const { token, session } = await issuer.create({ subject: "ada" });
    const other = await issuer.create({ subject: "bob" });
    await warmCache(service, token.reveal());

    proxy.blackholeExisting();
    await issuer.revoke({ sessionId: session.sessionId });
    await eventually(() => service.status().counters.streamsOpened === 2);
    await eventually(() => service.status().state === "fresh");

    expect(await validationOutcome(service, token.reveal())).toBe("revoked");
    await eventually(
      async () => (await validationOutcome(service, other.token.reveal())) === "valid",
    );
    expect(service.status().counters.resets).toEqual({ first: 16 });
  });

  it("is given up once more where the new one is as dead, and the dead ones are let go", async () => {
    proxy.blackhole();
    await eventually(() => service.status().counters.syncFailures >= 8);
    const connectionsMade = proxy.acceptedCount;
    proxy.heal();

    await eventually(() => service.status().state === "fresh");
    expect(connectionsMade).toBeLessThan(20);
    // One for calls, one for Sync, one for the stream; a call was never made.
    await eventually(() => proxy.connectionCount <= 3);
  });
});

describe("a network that heals and resets nothing", () => {
  it("is used again within two seconds, by calls and by Sync", async () => {
    const { token } = await issuer.create({ subject: "ada" });
    await warmCache(service, token.reveal());

    expect(await recoverFromBlackhole(token.reveal())).toBeLessThan(RECOVERY_MS);
  });
});

describe("a dead connection of calls that are few", () => {
  const LONG_MS = 10_000;
  /** The answer to a change of nothing. */
  const SAME = { session: { version: 1 } };
  let sessionId = "";

  beforeEach(async () => {
    ({ sessionId } = (await issuer.create({ subject: "ada" })).session);
    await service.get(sessionId);
  });

  it("is replaced when Sync finds its own dead, so that no call has to run out on it", async () => {
    proxy.blackhole();
    await eventually(() => service.status().counters.syncFailures >= 4);
    proxy.healWithoutReset();
    await eventually(() => service.status().state === "fresh");
    await nextSyncs();

    expect(await service.update(sessionId, { deadlineMs: LONG_MS })).toMatchObject(SAME);
  });

  it("is replaced after one of them ran out, where the same peer answers Sync", async () => {
    proxy.blackholeNewest();
    const lost = service.update(sessionId, { deadlineMs: 200 });
    await expect(lost).rejects.toMatchObject({ reason: "timeout" });
    await nextSyncs();

    expect(await service.update(sessionId, { deadlineMs: LONG_MS })).toMatchObject(SAME);
  });
});

/** Waits until Sync was answered, and the answer acted upon. */
async function nextSyncs(): Promise<void> {
  const { syncs } = service.status().counters;
  await eventually(() => service.status().counters.syncs >= syncs + 3);
}

/** Loses everything for a while, and returns the ms from healing until all is well. */
async function recoverFromBlackhole(token: string): Promise<number> {
  const endsAtMs = performance.now() + BLACKHOLE_MS;
  proxy.blackhole();
  while (performance.now() < endsAtMs) await validationOutcome(service, token);
  expect(await validationOutcome(service, token)).toBe("unavailable");

  proxy.healWithoutReset();
  const healedAtMs = performance.now();
  await eventually(async () => (await validationOutcome(service, token)) === "valid");
  await eventually(() => service.status().state === "fresh");
  return performance.now() - healedAtMs;
}
