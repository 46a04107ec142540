import { once } from "node:events";
import type { Server } from "node:http";

import { onTestFinished } from "vitest";

import { listeningPort } from "../process/free-port.ts";

/** Listens on a free port until the test ends, and returns the port. */
export async function listenDuringTest(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close().closeAllConnections();
  });
  return listeningPort(server.address());
}
