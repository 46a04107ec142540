import type { SessionClient } from "@coatcheck/client";
import { beforeEach, describe, expect, it } from "vitest";

import { validationOutcome, warmCache } from "../../kit/clients/sdk.ts";
import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { PacedClock } from "../../kit/time/paced-clock.ts";

/*
 * F-05, J-10, J-11: a connection whose peer has silently vanished. TCP takes minutes to notice, and
 * keepalive half a minute. A client that kept using the connection would be down for as long,
 * although the authority would accept a new one.
 *
 * Deadlines and leases run on a paced clock, so only the proxy makes a call time out. The SDK times
 * its dials by the real clock, so the tests wait for those.
 */

const L_MS = 1_000;
/** The recovery time that F-05 requires, and the duration of the outage. */
const RECOVERY_MS = 4_000;
const BLACKHOLE_MS = 5_000;
/** The interval of the dials in such an outage (P-31), which the tests of `Peer` check. */
const PROBE_INTERVAL_MS = 2_000;

let clock: PacedClock;
let proxy: TcpProxy;
let issuer: SessionClient;
let service: SessionClient;

beforeEach(async () => {
  // The wall clock is ahead, because grpc-js compares deadlines with the real one.
  clock = deployment.use(new PacedClock(Date.now() + 600_000));
  const authority = await deployment.startAuthority({ maxStalenessMs: L_MS, clock });
  proxy = await deployment.startProxy(authority);
  issuer = deployment.sdk(authority);
  service = connect(proxy);
  // Started without `ready`, so that the connection for calls is the last to be opened.
  service.peek(undefined);
  await eventually(() => service.status().state === "fresh" && service.status().isStreaming);
});

describe("a connection whose peer has silently vanished", () => {
  it("is abandoned by Sync, by calls and by the stream, long before keepalive notices", async () => {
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

  it("is abandoned again if the new one is dead too, and the dead ones are closed", async () => {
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
  it("is used again within two seconds of the next dial, by calls and by Sync", async () => {
    const { token } = await issuer.create({ subject: "ada" });
    await warmCache(service, token.reveal());

    const afterDialMs = await recoverFromBlackhole(token.reveal());

    expect(PROBE_INTERVAL_MS + afterDialMs).toBeLessThan(RECOVERY_MS);
  });
});

describe("an address that has refused connections", () => {
  // After a silence, Sync has a candidate, whose success replaces the channel of the stream.
  it.each([0, 3])(
    "after %i timeouts is dialled by every channel before the lease is renewed",
    async (timeouts) => {
      const counts = Array.from({ length: 8 }, async () => {
        const path = await deployment.startProxy(proxy);
        const client = connect(path);
        await client.ready();
        await eventually(() => client.create());
        const { syncFailures } = client.status().counters;
        path.stall("both");
        await eventually(() => client.status().counters.syncFailures >= syncFailures + timeouts);
        path.cut();
        const { acceptedCount } = path;
        await eventually(
          () => path.acceptedCount >= acceptedCount + 7 && client.status().state !== "fresh",
        );
        path.heal();
        await eventually(() => client.status().state === "fresh");
        return path.connectionCount;
      });

      expect(Math.min(...(await Promise.all(counts)))).toBeGreaterThanOrEqual(3);
    },
  );
});

describe("a dead connection with few calls", () => {
  const LONG_MS = 10_000;
  /** The response to an empty update. */
  const SAME = { session: { version: 1 } };
  let sessionId = "";

  beforeEach(async () => {
    ({ sessionId } = (await issuer.create({ subject: "ada" })).session);
    await service.get(sessionId);
  });

  it("is replaced when Sync finds its own connection dead, so that no call times out on it", async () => {
    proxy.blackhole();
    await eventually(() => service.status().counters.syncFailures >= 4);
    proxy.healWithoutReset();
    await eventually(() => service.status().state === "fresh");
    await nextSyncs();

    expect(await service.update(sessionId, { deadlineMs: LONG_MS })).toMatchObject(SAME);
  });

  it("is replaced after one call has timed out, if the same peer responds to Sync", async () => {
    proxy.blackholeNewest();
    const lost = service.update(sessionId, { deadlineMs: 200 });
    await expect(lost).rejects.toMatchObject({ reason: "timeout" });
    await nextSyncs();

    expect(await service.update(sessionId, { deadlineMs: LONG_MS })).toMatchObject(SAME);
  });
});

function connect(path: TcpProxy): SessionClient {
  return deployment.sdk(path, { ...PRODUCTION_TIMING.client, clock });
}

/** Waits until the client has received and processed a Sync response. */
async function nextSyncs(): Promise<void> {
  const { syncs } = service.status().counters;
  await eventually(() => service.status().counters.syncs >= syncs + 3);
}

/** Blackholes the network for a while, and returns the ms from the next dial until recovery. */
async function recoverFromBlackhole(token: string): Promise<number> {
  const endsAtMs = clock.monotonicMs() + BLACKHOLE_MS;
  proxy.blackhole();
  await eventually(async () => {
    await validationOutcome(service, token);
    return clock.monotonicMs() >= endsAtMs;
  });
  expect(await validationOutcome(service, token)).toBe("unavailable");

  proxy.healWithoutReset();
  const [healedAtMs, { acceptedCount }] = [clock.monotonicMs(), proxy];
  clock.isPaused = true;
  await eventually(() => proxy.acceptedCount > acceptedCount);
  clock.isPaused = false;
  await eventually(async () => (await validationOutcome(service, token)) === "valid");
  await eventually(() => service.status().state === "fresh");
  return clock.monotonicMs() - healedAtMs;
}
