import { connect, createServer, type AddressInfo, type Socket } from "node:net";

import type { RedisServer } from "./start-redis.js";

/** A name that leads to one Redis at a time. */
interface RedisEndpoint {
  readonly url: string;
  /** Leads to another server from now on, and breaks what went through before. */
  readonly turnTo: (server: RedisServer) => void;
  readonly close: () => Promise<void>;
}

/** Opens an endpoint that leads nowhere yet. */
export async function startRedisEndpoint(): Promise<RedisEndpoint> {
  const sockets = new Set<Socket>();
  let port = 0;
  const endpoint = createServer((socket) => {
    const target = connect(port, "127.0.0.1");
    for (const each of [socket, target]) {
      sockets.add(each);
      each.on("error", () => undefined);
      each.on("close", () => sockets.delete(each));
    }
    socket.pipe(target).pipe(socket);
  });
  await new Promise<void>((resolve) => endpoint.listen(0, "127.0.0.1", resolve));
  return {
    url: `redis://127.0.0.1:${String((endpoint.address() as AddressInfo).port)}`,
    turnTo: (server) => {
      port = server.port;
      for (const socket of sockets) socket.destroy();
    },
    close: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => endpoint.close(resolve));
    },
  };
}
