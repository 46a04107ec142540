import { once } from "node:events";
import { connect, constants, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo, Socket } from "node:net";

import { Connections } from "#server/overload/limits/connections.ts";
import { resetStream } from "#server/overload/limits/reset-stream.ts";
import { expect, it, onTestFinished } from "vitest";

import { eventually } from "../../../../kit/time/eventually.ts";
import { ManualClock } from "../../../../kit/time/manual-clock.ts";

it("keeps the connection if only a stalled event loop has delayed the reset", async () => {
  const connections = new Connections({ connectionsMax: 1, connectionsPerCallerMax: 0 });
  const server = createServer();
  server.prependListener("connection", (socket: Socket) => {
    connections.accept(socket);
  });
  server.on("session", (session) => {
    connections.attachSession(session);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const call = client.on("error", () => undefined).request({ ":method": "POST" });
  call.on("error", () => undefined);
  const [stream] = (await once(server, "stream")) as [ServerHttp2Stream];
  const clock = new ManualClock();

  resetStream(
    stream.on("error", () => undefined),
    clock,
  );
  clock.advance(1000);

  await eventually(() => call.destroyed);
  expect(call.rstCode).toBe(constants.NGHTTP2_ENHANCE_YOUR_CALM);
  expect(connections.size).toBe(1);
});
