import { EventEmitter } from "node:events";
import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import { type ParsedUrlQueryInput, stringify } from "node:querystring";
import { type Duplex, Readable } from "node:stream";

import onHeaders from "on-headers";

import { wrongValue } from "../base/invalid-argument.ts";
import { needsRelay, relayResponse } from "./form-post.ts";
import type { GateRequest, ResponseHeaders } from "./gate-context.ts";
import { followEventStream } from "./node-streams.ts";
import { PollingConnection } from "./polling-connection.ts";
import type { SessionRefusal } from "./refusal.ts";
import type { Visit } from "./session-gate.ts";

/** A Node request as a `GateRequest`. It is a class for the same reason as `OpenVisit`. */
class NodeRequest<Native> implements GateRequest<Native> {
  readonly native: Native;
  readonly method: string;
  ipAddress: string | undefined;
  readonly isTransport: boolean;
  readonly isEncrypted: boolean;
  declare form?: () => unknown;
  readonly #request: IncomingMessage;
  readonly #socket: Duplex;
  readonly #headers: IncomingMessage["headers"];
  readonly #end: ServerResponse | Duplex;

  constructor(native: Native, request: IncomingMessage, end: ServerResponse | Duplex) {
    const { socket } = request;
    // Node removes its error listener on an upgrade, and an unhandled error would crash the process.
    if (!isHttpResponse(end)) socket.on("error", () => socket.destroy());
    this.native = native;
    this.method = request.method ?? "";
    this.ipAddress = socket.remoteAddress;
    // Engine.IO, the transport of Socket.IO, adds this property before it runs its middleware.
    this.isTransport = typeof (request as { _query?: unknown })._query === "object";
    this.isEncrypted = (socket as { encrypted?: unknown }).encrypted === true;
    this.#request = request;
    this.#socket = socket;
    this.#headers = request.headers;
    this.#end = end;
  }

  readonly header = (name: string): string | undefined =>
    (
      this.#headers[name] ?? (name === "host" ? this.#headers[":authority"] : undefined)
    )?.toString();

  readonly onEnd = (listener: () => void): void => {
    // A connection that starts with long polling outlives its first request.
    const polling = this.isTransport ? PollingConnection.startedBy(this.#request) : undefined;
    polling?.ending.onEnd(listener);
    if (polling !== undefined || (this.isTransport && this.#headers.upgrade === undefined)) return;
    const socket = this.#socket;
    const watched = this.#end instanceof EventEmitter ? this.#end : socket;
    // Watch the socket as well as the response. An HTTP/2 response is never `destroyed`, and a
    // pipelined response that is still queued never emits `close`.
    function onClose(): void {
      watched.off("close", onClose);
      socket.off("close", onClose);
      listener();
    }
    if (watched.destroyed || socket.destroyed) listener();
    else for (const closing of new Set([watched, socket])) closing.once("close", onClose);
  };
}

/**
 * Converts a Node request to a `GateRequest`, which ends with the response or the upgraded
 * connection. With a stand-in for the response, such as `{}`, it ends with the request's socket.
 */
export function describeRequest(
  request: IncomingMessage,
  end: ServerResponse | Duplex,
): GateRequest<IncomingMessage> {
  return new NodeRequest(request, request, end);
}

/** Like `describeRequest`, with the address and the form that Express or Fastify has determined. */
export function describeRoutedRequest<
  Native extends { readonly ip?: string | undefined; readonly body?: unknown },
>(request: Native, raw: IncomingMessage, response: ServerResponse): GateRequest<Native> {
  const described = new NodeRequest(request, raw, response);
  // Socket.IO runs middleware outside Express, on a request that has no `ip`.
  described.ipAddress = request.ip ?? described.ipAddress;
  function form(): unknown {
    return request.body;
  }
  described.form = form;
  return described;
}

/**
 * Listens for the end of the Node request behind a Fetch API request. `bindings` is the handler's
 * second argument, in which `@hono/node-server` passes that request. Other values are ignored.
 */
export function onNodeEnd(bindings: unknown, listener: () => void): void {
  const { incoming, outgoing } = (bindings ?? {}) as {
    incoming?: IncomingMessage;
    outgoing?: ServerResponse;
  };
  if (incoming instanceof Readable)
    describeRequest(incoming, outgoing ?? incoming.socket).onEnd(listener);
}

/** Returns the peer's address for a Fetch API request. `bindings` is as for `onNodeEnd`. */
export function nodeAddressOf(bindings: unknown): string | undefined {
  const { incoming } = (bindings ?? {}) as { incoming?: Partial<IncomingMessage> };
  return incoming instanceof Readable ? incoming.socket?.remoteAddress : undefined;
}

/** False for an upgraded socket, and for the stand-in that a WebSocket server passes instead. */
export function isHttpResponse(end: unknown): boolean {
  if (typeof end === "object" && end !== null) return "hasHeader" in end;
  throw missingResponse(end);
}

export function missingResponse(input: unknown): Error {
  const expected =
    "a response. A WebSocket has none, so call io.engine.use(middleware), or pass {}";
  return wrongValue("response", expected, input);
}

/**
 * Adds the cookies just before the headers are sent, so that no handler can overwrite them. It then
 * follows the session if the response is an event stream.
 */
export function writeHeadersInTime(visit: Visit, response: ServerResponse): void {
  if (!isHttpResponse(response)) {
    // The WebSocket library writes the response, so no cookie can be set.
    visit.writeHeaders({ has: () => false, set: () => undefined, append: () => undefined });
    return;
  }
  onHeaders(response, () => {
    visit.writeHeaders(new NodeHeaders(response));
    followEventStream(visit, response);
  });
}

/** The headers of a Node response. */
export class NodeHeaders implements ResponseHeaders {
  readonly #response: ServerResponse;

  constructor(response: ServerResponse) {
    this.#response = response;
  }

  has(name: string): boolean {
    return this.#response.hasHeader(name);
  }

  get(name: string): unknown {
    return this.#response.getHeader(name);
  }

  keys(): string[] {
    return this.#response.getHeaderNames();
  }

  set(name: string, value: string): void {
    this.#response.setHeader(name, value);
  }

  append(name: string, value: string): void {
    const existing = this.#response.getHeader(name);
    // Build a new array, because the handler's array may be shared with other responses.
    const values = existing === undefined ? [value] : [existing, value].flat().map(String);
    this.#response.setHeader(name, values);
  }
}

/** Sends a refusal as a JSON response with its status and headers. */
export function sendRefusal(refusal: SessionRefusal, response: ServerResponse): void {
  if (!isHttpResponse(response) && response.socket !== null) {
    refuseHandshake(response.socket, refusal.status, refusal.headers);
    return;
  }
  response.writeHead(refusal.status, { ...refusal.headers, "content-type": "application/json" });
  response.end(JSON.stringify(refusal));
}

/** Like `sendRefusal`, but also for a stand-in that has no socket of its own, such as `{}`. */
export function refuseRequest(
  refusal: SessionRefusal,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  if (isHttpResponse(response) || response.socket === null) sendRefusal(refusal, response);
  else refuseHandshake(request.socket, refusal.status, refusal.headers);
}

/** Responds to a WebSocket handshake with an error, and closes its connection. */
export function refuseHandshake(
  socket: Duplex,
  status: number,
  headers: Record<string, string>,
): void {
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}`,
    ...Object.entries({ ...headers, connection: "close" }).map((pair) => pair.join(": ")),
  ];
  socket.end(`${head.join("\r\n")}\r\n\r\n`, () => socket.destroy());
}

/**
 * Middleware for an identity provider's `form_post` callback. It answers a cross-origin form with a
 * page that posts the same form again from your own origin, so that the browser sends its cookies.
 * Other requests go to `next`.
 *
 * Register it before the session middleware, and only on the callback's route: any site can make a
 * browser post to that route, so the handler must check the provider's `state`.
 */
export function relayFormPost(
  request: IncomingMessage,
  response: ServerResponse,
  next: () => void,
): void {
  if (!needsRelay(describeRequest(request, response))) {
    next();
    return;
  }
  relayResponse(bodyOf(request))
    .then(({ status, headers, body }) => {
      // Discard the rest of a form that is too large.
      request.resume();
      response.writeHead(status, headers).end(body);
    })
    // The client disconnected while it was sending the form.
    .catch(() => response.destroy());
}

/** Returns a request's body, which a body parser may have consumed already. */
function bodyOf(request: IncomingMessage & { body?: unknown }): AsyncIterable<Buffer> | Buffer[] {
  if (!request.readableEnded) return request.iterator({ destroyOnReturn: false });
  const { body } = request;
  if (Buffer.isBuffer(body)) return [body];
  return [Buffer.from(typeof body === "string" ? body : stringify(body as ParsedUrlQueryInput))];
}
