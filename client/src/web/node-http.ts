import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

import onHeaders from "on-headers";

import type { GateRequest } from "./gate-parts.js";
import type { SessionRefusal } from "./refusal.js";
import type { Visit } from "./session-gate.js";

/** Describes a request of Node, which ends with its response or its upgraded connection. */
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
      // The response alone does not tell: one of HTTP/2 is never `destroyed`, and one that waits
      // behind another on its connection never closes.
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

/** Adds the cookies at the last moment, so that no handler, or handler of errors, overwrites them. */
export function writeHeadersInTime(visit: Visit, response: ServerResponse): void {
  onHeaders(response, () => {
    visit.writeHeaders({
      has: (name) => response.hasHeader(name),
      set: (name, value) => response.setHeader(name, value),
      // Into a new list: the one that a handler has set may be shared with other responses.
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
