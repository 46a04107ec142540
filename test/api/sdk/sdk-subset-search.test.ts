// P-118: the search beyond a subset that has lost the store. Each address only serves the health check.

import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";

import { systemClock } from "#client/base/clock.ts";
import { openRoutes } from "#client/transport/routes.ts";
import { Subset } from "#client/transport/subset.ts";
import { type handleUnaryCall, Metadata, Server, ServerCredentials } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../kit/time/eventually.ts";

const SEED = "seed";

/** A `frozen` address completes no handshake, and a `silent` one answers no call. */
async function startAddress() {
  const address = { host: "127.0.0.1", port: 0, mode: "", sockets: [] as Socket[] };
  const check: handleUnaryCall<Buffer, Buffer> = (call, respond) => {
    if (address.mode === "silent") return;
    const metadata = new Metadata();
    metadata.set("coatcheck-instance", String(address.port));
    call.sendMetadata(metadata);
    respond(null, Buffer.from([8, address.mode === "cut" ? 2 : 1]));
  };
  const server = new Server();
  server.register("/grpc.health.v1.Health/Check", check, asIs, asIs, "unary");
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  const listener = createServer((socket) => {
    address.sockets.push(socket.on("error", () => undefined));
    if (address.mode !== "frozen") injector.injectConnection(socket);
  });
  await once(listener.listen(0, address.host), "listening");
  address.port = (listener.address() as AddressInfo).port;
  onTestFinished(() => {
    listener.close();
    server.forceShutdown();
    for (const socket of address.sockets) socket.destroy();
  });
  return address;
}

function asIs(bytes: Buffer): Buffer {
  return bytes;
}

/** Connects with a subset of three. `modes` are in the order of the addresses' rank. */
async function connect(modes: readonly string[]) {
  const addresses = await Promise.all(modes.map(startAddress));
  const ranking = new Subset({ size: 3, seed: SEED, clock: systemClock }).rank(
    addresses.map(({ host, port }) => ({ addresses: [{ host, port }] })),
  );
  const names = [...ranking.keys()];
  const ranked = names.flatMap((name) => addresses.filter(({ port }) => name.endsWith(`:${port}`)));
  for (const [rank, address] of ranked.entries()) address.mode = modes[rank] ?? "";
  const target = `ipv4:${names.join()}`;
  const routes = openRoutes(
    {
      ...{ target, watchTarget: target, subsetSize: 3, credentials: "plaintext" },
      ...{ clock: systemClock, hasSystemClock: true },
      randomness: { fraction: () => 0.5, requestId: () => SEED },
    },
    () => undefined,
  );
  onTestFinished(() => {
    routes.close();
  });
  return { ejector: routes.calls.retries.ejector, ranked, others: ranked.slice(3) };
}

describe("a client whose subset has lost the store", () => {
  it.each(["silent healthy healthy", "frozen frozen frozen frozen frozen healthy"])(
    "finds a healthy instance if the next addresses are %s",
    async (modes) => {
      const { ejector, others } = await connect(`cut cut cut ${modes}`.split(" "));

      await eventually(async () => {
        await ejector.suspect();
        return ejector.recentOutcome() === "moved";
      });

      expect(others.find(({ mode }) => mode === "healthy")?.sockets).not.toEqual([]);
    },
  );

  it("tries two other addresses in its first search", async () => {
    const { ejector, others } = await connect("cut cut cut cut cut cut".split(" "));

    await eventually(async () => {
      await ejector.suspect();
      return others.some(({ sockets }) => sockets.length > 0);
    });

    expect(others.slice(0, 2).map(({ sockets }) => sockets.length)).toEqual([1, 1]);
  });

  it("keeps its burst of dials if the only address may be a load balancer", async () => {
    const { ejector, ranked } = await connect(["cut"]);
    const sockets = ranked[0]?.sockets ?? [];

    await eventually(async () => {
      await ejector.suspect();
      return sockets.length > 1;
    });

    // The channel's own connection, and more than the two dials that a failed subset allows.
    expect(sockets.length).toBeGreaterThan(3);
  });
});
