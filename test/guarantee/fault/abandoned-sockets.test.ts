// P-31: the sockets of an SDK whose peer hangs.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { describe, expect, it, vi } from "vitest";

import { PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import {
  productionDeployment as deployment,
  suiteDeployment,
} from "../../kit/deployment/vitest.ts";
import { startProcess } from "../../kit/process/child.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";

const suite = suiteDeployment(PRODUCTION_TIMING);
const authority = await suite.startAuthority();
const ca = suite.certificateAuthority();
const { cert, key } = ca.issue({ names: "IP:127.0.0.1" });
const withTls = await suite.startProxy(authority, { tls: { cert, key, ALPNProtocols: ["h2"] } });
const KINDS = [
  { name: "plaintext", peer: authority, credentials: "plaintext" },
  { name: "TLS from files", peer: withTls, credentials: { rootCertificatesFile: ca.path } },
  { name: "TLS from buffers", peer: withTls, credentials: { rootCertificates: ca.cert } },
] as const;

/** Counts the sockets that this process opens to a port from now on. */
function countSockets(port: number) {
  const counts = { dials: 0, open: 0, most: 0 };
  function onSocket(message: unknown): void {
    const { socket } = message as { socket: Socket };
    socket.once("connectionAttempt", (_, to) => {
      if (to !== port) return;
      counts.dials += 1;
      counts.most = Math.max(counts.most, (counts.open += 1));
      socket.once("close", () => (counts.open -= 1));
    });
  }
  subscribe("net.client.socket", onSocket);
  deployment.defer(() => void unsubscribe("net.client.socket", onSocket));
  return counts;
}

/** Starts a frozen process whose kernel accepts connections, or drops them from a full queue. */
async function startHungListener(isFull: boolean): Promise<number> {
  const options = JSON.stringify({ host: "127.0.0.1", port: 0, backlog: isFull ? 1 : 511 });
  const program = `net.createServer().listen(${options}, function () { console.log("%s", this.address().port + "") })`;
  const child = deployment.adopt(startProcess(process.execPath, ["--eval", program], {}));
  const port = Number((await child.waitForLine(/^\d+$/))[0]);
  child.pause();
  // Linux queues one connection more than the backlog.
  for (const socket of [1, 2].map(() => connect(port, "127.0.0.1"))) {
    deployment.defer(() => void socket.destroy());
    if (socket.connecting) await once(socket, "connect");
  }
  return port;
}

it("has at most nine sockets in a fault of 30 s, recovers, and leaves none open", async () => {
  const cases = KINDS.flatMap((kind) =>
    ["stall", "blackhole"].map((fault) => ({ ...kind, fault })),
  );
  const fullPort = await startHungListener(true);
  const toFull = countSockets(fullPort);
  deployment.sdk(`127.0.0.1:${fullPort}`).peek(undefined);

  await Promise.all(
    cases.map(async ({ name, peer, credentials, fault }) => {
      const proxy = await deployment.startProxy(peer);
      const sockets = countSockets(proxy.port);
      const service = deployment.sdk(proxy, { credentials });
      await service.ready();
      await eventually(async () => (await service.list("ada"), service.status().isStreaming));
      sockets.dials = 0;
      if (fault === "stall") proxy.stall("both");
      else proxy.blackhole();
      for (const endMs = performance.now() + 30_000; performance.now() < endMs;) {
        await sleep(10);
        await expect(service.create()).rejects.toThrow();
      }
      expect(sockets.most, `${name}, ${fault}`).toBeLessThanOrEqual(9);
      expect(sockets.dials, `${name}, ${fault}`).toBeLessThanOrEqual(12);

      proxy.healWithoutReset();
      await eventually(() => service.create());
      await eventually(() => service.status().state === "fresh");
      await expect
        .poll(() => sockets, { timeout: 30_000, message: `${name}, ${fault}` })
        .toMatchObject({ open: 3 });
      proxy.blackhole();
      await service.close();
      await eventually(() => sockets.open === 0);
    }),
  );

  expect(toFull.most).toBeLessThanOrEqual(9);
  expect(toFull.dials).toBeGreaterThan(9);
});

it.each([
  { ...KINDS[1], isFull: false },
  { ...KINDS[0], isFull: true },
])(
  "lets the process end after close() if one of two instances hangs ($name, full queue: $isFull)",
  async ({ peer, credentials, isFull }) => {
    const target = `ipv4:${peer.address},127.0.0.1:${await startHungListener(isFull)}`;
    const options = { target, credentials, tenantId: "acme", clientName: "test" };
    // The timer fires only if something else keeps the process alive.
    const program = `import { createSessionClient } from "@coatcheck/client";
    const client = createSessionClient(${JSON.stringify(options)});
    await client.ready();
    await client.close();
    setTimeout(() => process.exit(7), 2_000).unref();`;
    const flags = ["--conditions=@coatcheck/source", "--input-type=module"];

    const child = deployment.adopt(
      startProcess(process.execPath, [...flags, "--eval", program], {}),
    );

    expect((await child.exited).code, child.stderr).toBe(0);
  },
);

describe("a connection that two clients share", () => {
  it.each(["handshake", "call"])("completes its %s after one has closed", async (phase) => {
    const proxy = await deployment.startProxy(authority);
    const options = { deadlineMs: 30_000 };
    const [first, second] = [deployment.sdk(proxy, options), deployment.sdk(proxy, options)];
    if (phase === "call") await first.list("ada");
    proxy.stall("both");
    const cancelled = expect(first.list("ada")).rejects.toMatchObject({ reason: "closed" });
    const listed = second.list("ada");
    await eventually(() => proxy.faultCount > 0);

    await first.close();
    await cancelled;
    proxy.heal();

    expect([(await listed).sessions, proxy.acceptedCount]).toEqual([[], 1]);
  });
});

it("reconnects while a test holds the client's clock still", async () => {
  const proxy = await deployment.startProxy(authority);
  const service = deployment.sdk(proxy, { clock: new ManualClock(Date.now() + 3_600_000) });
  await service.list("ada");

  proxy.cut();
  await eventually(() => proxy.acceptedCount >= 3);
  proxy.heal();

  await expect.poll(() => proxy.connectionCount, { timeout: 30_000 }).toBe(1);
});

it.each(["", "ipv4:"])(
  "does not dial %s127.0.0.1 if it is closed in the turn of its first call",
  async (scheme) => {
    const proxy = await deployment.startProxy(authority);
    const service = deployment.sdk(scheme + proxy.address);

    await Promise.allSettled([service.list("ada"), service.close()]);
    await deployment.sdk(authority).ready();

    expect(proxy.acceptedCount).toBe(0);
  },
);

it("keeps a replaced connection until its last call has ended, also with Jest's fake microtasks", async () => {
  const slow = await deployment.startProxy(authority);
  const balancer = await deployment.startProxy({
    port: (index) => (index === 0 ? slow : authority).port,
  });
  const sockets = countSockets(balancer.port);
  const service = deployment.sdk(balancer, { deadlineMs: 60_000 });
  await service.list("ada");
  slow.stall("server-to-client");
  let isSettled = false;
  const listed = service.list("ada").finally(() => (isSettled = true));
  vi.useFakeTimers({ toFake: ["queueMicrotask"] });
  deployment.defer(() => void vi.useRealTimers());

  await eventually(() => service.create({ deadlineMs: 500 }));
  // Unused connections are destroyed after one second.
  await sleep(1_500);
  expect([isSettled, sockets.open > 1]).toEqual([false, true]);
  slow.heal();

  expect((await listed).sessions).toEqual([]);
  await eventually(() => slow.connectionCount === 0);
});
