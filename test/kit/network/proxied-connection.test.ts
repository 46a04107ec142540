import { once } from "node:events";
import { connect, createServer } from "node:net";

import { expect, it, onTestFinished } from "vitest";

import { listeningPort } from "../process/free-port.ts";
import { resetSocket } from "./proxied-connection.ts";

it("closes a socket that is reset during its shutdown", async () => {
  const server = createServer((peer) => peer.on("error", () => undefined).resume());
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  const socket = connect(listeningPort(server.address()), "127.0.0.1");
  await once(socket, "connect");

  socket.end();
  process.nextTick(resetSocket, socket);

  expect(await once(socket, "close")).toEqual([false]);
});
