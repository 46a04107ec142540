// The option `subsetSize` (P-31). Each address is a relay to one instance, and counts connections.

import { promises as dns } from "node:dns";
import { once } from "node:events";
import { connect, createServer, isIP, type Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { pipeline } from "node:stream";
import { createServer as createTlsServer, type TlsOptions } from "node:tls";

import type { SessionClient, SessionClientOptions } from "@coatcheck/client";
import { describe, expect, it, vi } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";
import { startEdgeDeployment } from "../edge/deployment.ts";

const LOOPBACK = [1, 2, 3, 4, 5, 6].map((last) => `127.0.0.${last}`);
const HAS_IPV6 = Object.values(networkInterfaces())
  .flat()
  .some((entry) => entry?.address === "::1");

const suite = suiteDeployment();
const authority = await suite.startAuthority({ maxStalenessMs: 3_000 });

type Address = Pick<TcpProxy, "acceptedCount" | "connectionCount">;

async function startProxies(count: number) {
  const proxies = await Promise.all(
    Array.from({ length: count }, () => deployment.startProxy(authority)),
  );
  return { proxies, target: `ipv4:${proxies.map(({ address }) => address).join()}` };
}

/** Opens a client with a long handshake limit, so that a busy machine causes no stand-in. */
function open(target: string, options: Partial<SessionClientOptions>): SessionClient {
  return deployment.sdk(target, { clock: withoutHandshakeLimit(new ShiftedClock()), ...options });
}

function withoutHandshakeLimit(clock: ShiftedClock): NonNullable<SessionClientOptions["clock"]> {
  return {
    monotonicMs: () => clock.monotonicMs(),
    wallMs: () => clock.wallMs(),
    setTimer: (delayMs, ...rest) => clock.setTimer(delayMs === 2_000 ? 30_000 : delayMs, ...rest),
  };
}

/** Uses all three channels. */
async function use(service: SessionClient): Promise<void> {
  await service.ready();
  const { token } = await service.create({ subject: "ada" });
  await service.revoke({ token });
  await eventually(() => service.status().isStreaming);
}

function dialled<Each extends Address>(addresses: readonly Each[]): Each[] {
  return addresses.filter(({ acceptedCount }) => acceptedCount > 0);
}

async function untilConnections(addresses: readonly Address[], count: number): Promise<void> {
  await eventually(() => addresses.every(({ connectionCount }) => connectionCount === count));
}

describe("a client with subsetSize", () => {
  it.each([
    { subsetSize: 1, used: 1 },
    { subsetSize: 3, used: 3 },
    { subsetSize: 7, used: 6 },
    { subsetSize: undefined, used: 6 },
  ])(
    "$subsetSize keeps every connection on $used of 6 addresses, also after a reset",
    async (row) => {
      const { proxies, target } = await startProxies(6);
      const { subsetSize } = row;
      const service = open(target, {
        ...(subsetSize !== undefined && { subsetSize }),
        tenantIds: ["acme", "b"],
      });
      async function useBothTenants(): Promise<true> {
        await service.ready();
        for (const tenant of ["acme", "b"]) await service.tenant(tenant).create({ subject: "ada" });
        return true;
      }

      await useBothTenants();
      await eventually(() => dialled(proxies).length >= row.used);
      await untilConnections(dialled(proxies), 3);
      // These round trips let the handshakes finish. A reset during one would add a stand-in.
      await useBothTenants();
      for (const proxy of proxies) proxy.resetAll();
      await eventually(useBothTenants);
      await untilConnections(dialled(proxies), 3);

      expect(dialled(proxies)).toHaveLength(row.used);
    },
  );

  it("picks its addresses independently of other clients", async () => {
    const { proxies, target } = await startProxies(3);

    // All of 60 clients miss one address with a probability below 1e-10.
    for (let client = 0; client < 60 && dialled(proxies).length < 3; client += 1) {
      await open(target, { subsetSize: 1 }).create();
    }

    expect(dialled(proxies)).toHaveLength(3);
  });

  it("limits the watch target too", async () => {
    const [calls, streams] = [await startProxies(3), await startProxies(3)];

    await use(open(calls.target, { subsetSize: 1, watchTarget: streams.target }));

    expect([dialled(calls.proxies).length, dialled(streams.proxies).length]).toEqual([1, 1]);
  });

  it("makes its first call succeed if only one address accepts connections", async () => {
    const { proxies, target } = await startProxies(8);
    for (const proxy of proxies.slice(1)) proxy.cut();

    for (let client = 0; client < 3; client += 1) await open(target, { subsetSize: 1 }).create();

    expect(proxies[0]?.connectionCount).toBeGreaterThan(0);
  });

  it("returns to its own addresses, with its streams, after all addresses were down", async () => {
    const { proxies, target } = await startProxies(4);
    const service = open(target, { subsetSize: 2 });
    await use(service);
    await eventually(() => dialled(proxies).length === 2);
    const own = dialled(proxies);
    const others = proxies.filter((proxy) => !own.includes(proxy));

    for (const proxy of proxies) proxy.cut();
    await expect(service.create()).rejects.toMatchObject({ retryable: true });
    await eventually(() => !service.status().isStreaming && service.status().state !== "fresh");
    for (const proxy of others) proxy.heal();
    await eventually(() => service.status().isStreaming && service.status().state === "fresh");
    await untilConnections(others, 3);
    for (const proxy of own) proxy.heal();

    await untilConnections(others, 0);
    await untilConnections(own, 3);
    await use(service);
  });
});

describe("a client with subsetSize and a DNS name", () => {
  function relay(socket: Socket): void {
    pipeline(socket, connect(authority.port, "127.0.0.1"), socket, () => undefined);
  }

  /** Relays one port of several loopback addresses, and resolves every name to `listed`. */
  async function startName(addresses: readonly string[], tls?: TlsOptions) {
    const port = await freePort();
    const hosts = addresses.map((address) => ({
      address,
      family: isIP(address),
      isRefusing: false,
      acceptedCount: 0,
      connectionCount: 0,
    }));
    for (const host of hosts) {
      const sockets: Socket[] = [];
      const server = tls ? createTlsServer(tls, relay) : createServer(relay);
      server.on("connection", (socket: Socket) => {
        sockets.push(socket);
        host.acceptedCount += 1;
        host.connectionCount += 1;
        socket.on("close", () => (host.connectionCount -= 1));
        if (host.isRefusing) socket.destroy();
      });
      await once(server.listen(port, host.address), "listening");
      deployment.defer(() => {
        for (const socket of sockets) socket.destroy();
        server.close();
      });
    }
    const name = { hosts, port, listed: hosts as readonly object[] };
    const lookup = vi.spyOn(dns, "lookup");
    // DNS servers rotate their records.
    lookup.mockImplementation((() =>
      Promise.resolve((name.listed = name.listed.toReversed()))) as unknown as typeof dns.lookup);
    deployment.defer(() => {
      lookup.mockRestore();
    });
    return Object.assign(name, { lookup });
  }

  it("keeps its connections over lookups, and replaces only a removed address", async () => {
    const name = await startName(LOOPBACK);
    const clock = new ShiftedClock();
    const service = open(`dns:///authority.test:${name.port}`, {
      subsetSize: 3,
      clock: withoutHandshakeLimit(clock),
    });
    await use(service);
    await eventually(() => dialled(name.hosts).length === 3);
    const own = dialled(name.hosts);
    await untilConnections(own, 3);
    async function lookUp(): Promise<void> {
      const { length } = name.lookup.mock.calls;
      clock.shiftMs += 26_000;
      await eventually(() => name.lookup.mock.calls.length > length);
    }

    await lookUp();
    await use(service);
    expect(dialled(name.hosts)).toEqual(own);

    // The client is idle, so only its Sync channel looks the name up.
    name.listed = name.hosts.filter((host) => host !== own[0]);
    await lookUp();
    await untilConnections(own.slice(0, 1), 0);
    await untilConnections(
      dialled(name.hosts).filter((host) => host !== own[0]),
      3,
    );
    expect(dialled(name.hosts).map(({ acceptedCount }) => acceptedCount)).toEqual([3, 3, 3, 3]);
  });

  it.runIf(HAS_IPV6).each([4, 6])("is served if the IPv%i addresses fail", async (family) => {
    const { hosts, port } = await startName(["127.0.0.1", "::1"]);
    await use(open(`ipv6:[::1]:${port}`, { subsetSize: 1 }));
    for (const host of hosts) host.isRefusing = host.family === family;

    for (let client = 0; client < 8; client += 1) {
      const service = open(`authority.test:${port}`, { subsetSize: 1 });
      expect(await service.create({ subject: "ada" })).toHaveProperty("token");
    }
  });

  it("verifies the certificate against the name", async () => {
    const ca = deployment.certificateAuthority();
    const { cert, key } = ca.issue({ names: "DNS:authority.test" });
    const { hosts, port } = await startName(LOOPBACK, { cert, key, ALPNProtocols: ["h2"] });
    const options = { subsetSize: 1, credentials: { rootCertificates: ca.cert } };

    await use(open(`dns:///authority.test:${port}`, options));

    expect(dialled(hosts)).toHaveLength(1);
    await expect(open(`dns:///other.test:${port}`, options).create()).rejects.toThrow(
      /certificate/,
    );
  });
});

describe("an edge with subset_size", () => {
  it("connects to that many addresses, and needs a restart to change it", async () => {
    const { proxies, target } = await startProxies(4);

    const { configure, loggedCauses } = await startEdgeDeployment(
      { subset_size: 1 },
      {
        authority: { credentials: "plaintext", target },
        clock: withoutHandshakeLimit(new ShiftedClock()),
      },
    );
    configure({ subset_size: 2 });
    configure({ subset_size: 0 });

    expect(dialled(proxies)).toHaveLength(1);
    expect(loggedCauses).toEqual([
      expect.stringContaining("subset_size has changed; restart the edge"),
      expect.stringMatching(/subset_size.*1 to 1000/),
    ]);
  });
});
