import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

import onHeaders from "on-headers";

import type { GateRequest } from "./gate-parts.js";
import type { SessionRefusal } from "./refusal.js";
import type { Visit } from "./session-gate.js";

/**
 * Converts a Node request to a `GateRequest`, which ends with the response or the upgraded
 * connection.
 */
export function describeRequest(
  request: IncomingMessage,
  end: ServerResponse | Duplex,
): GateRequest<IncomingMessage> {
  const { headers, socket } = request;
  return {
    native: request,
    method: request.method ?? "",
    ipAddress: socket.remoteAddress,
    header: (name) =>
      (headers[name] ?? (name === "host" ? headers[":authority"] : undefined))?.toString(),
    onEnd: (listener) => {
      // Watch the socket as well as the response. An HTTP/2 response is never `destroyed`, and a
      // pipelined response that is still queued never emits `close`.
      function onClose(): void {
        end.off("close", onClose);
        socket.off("close", onClose);
        listener();
      }
      if (end.destroyed || socket.destroyed) listener();
      else for (const closing of new Set([end, socket])) closing.once("close", onClose);
    },
  };
}

/** Adds the cookies just before the headers are sent, so that no handler can overwrite them. */
export function writeHeadersInTime(visit: Visit, response: ServerResponse): void {
  onHeaders(response, () => {
    visit.writeHeaders({
      has: (name) => response.hasHeader(name),
      keys: () => response.getHeaderNames(),
      set: (name, value) => response.setHeader(name, value),
      // Build a new array, because the handler's array may be shared with other responses.
      append: (name, value) =>
        response.setHeader(name, [response.getHeader(name) ?? [], value].flat().map(String)),
    });
  });
}

/** Sends a refusal as a JSON response with its status and headers. */
export function sendRefusal(refusal: SessionRefusal, response: ServerResponse): void {
  response.writeHead(refusal.status, { ...refusal.headers, "content-type": "application/json" });
  response.end(JSON.stringify(refusal));
}
