import { connect, createServer, type ServerHttp2Stream } from "node:http2";
import type { AddressInfo } from "node:net";

import type { status } from "@grpc/grpc-js";
import { onTestFinished } from "vitest";

import { deployment } from "../deployment/vitest.ts";

/** Handles a call instead of the proxy, and returns true if it did. */
type Interfere = (stream: ServerHttp2Stream, forward: Forward) => boolean;
/** Opens the call to the authority, and copies its response to `stream` unless `isMuted`. */
export type Forward = (isMuted?: boolean) => NodeJS.WritableStream & NodeJS.EventEmitter;

/** Starts an HTTP/2 proxy that records the methods called, and lets a test handle some of them. */
export async function startMethodProxy(upstream: string, handled = /Writes$/) {
  const session = connect(`http://${upstream}`).on("error", ignore);
  const proxy = {
    address: "",
    methods: [] as string[],
    interfere: undefined as Interfere | undefined,
  };
  const server = createServer().on("stream", (stream: ServerHttp2Stream, headers) => {
    const method = String(headers[":path"]).split("/")[2] ?? "";
    if (!/Revocations|Check/.test(method)) proxy.methods.push(method);
    stream.on("error", ignore);
    function forward(isMuted = false): ReturnType<Forward> {
      const call = session.request(headers).on("error", ignore);
      stream.on("close", () => call.destroy());
      if (isMuted) return call.resume();
      let trailers = {};
      call.on("trailers", (received: object) => (trailers = received));
      return call.on("response", (response) => {
        if (stream.destroyed) return;
        stream.respond(response, { waitForTrailers: true, endStream: "grpc-status" in response });
        stream.on("wantTrailers", () => {
          stream.sendTrailers(trailers);
        });
        call.pipe(stream);
      });
    }
    if (!handled.test(method) || proxy.interfere?.(stream, forward) !== true)
      stream.pipe(forward());
  });
  onTestFinished(() => {
    session.destroy();
  });
  await new Promise<void>((resolve) => deployment.use(server).listen(0, "127.0.0.1", resolve));
  return Object.assign(proxy, { address: `127.0.0.1:${(server.address() as AddressInfo).port}` });
}

function ignore(): void {
  // A reset stream is expected here.
}

export function endWith(stream: ServerHttp2Stream, code: status): true {
  const headers = { ":status": 200, "content-type": "application/grpc", "grpc-status": code };
  stream.respond(headers, { endStream: true });
  return true;
}
