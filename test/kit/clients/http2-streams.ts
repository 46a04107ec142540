import type { ClientHttp2Session, ClientHttp2Stream } from "node:http2";

/** Sends the headers of a gRPC call, but no message. Ignores errors on the stream. */
export function openCall(
  connection: ClientHttp2Session,
  path: string,
  headers: object = {},
): ClientHttp2Stream {
  const grpc = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };
  return connection.request({ ...grpc, ":path": path, ...headers }).on("error", () => undefined);
}
