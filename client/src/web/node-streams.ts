// Recognizes the long-lived connections among Node's requests, and follows their sessions (P-169).

import type { IncomingMessage, ServerResponse } from "node:http";
import { Duplex } from "node:stream";

import { closeAfterFarewell, closeAtOnce, type Exchange } from "./node-closing.ts";
import { type EngineRequest, PollingConnection } from "./polling-connection.ts";
import type { SessionRefusal } from "./refusal.ts";
import { isHandlerNotified } from "./request-follower.ts";
import { SessionActions } from "./session-actions.ts";
import type { Visit } from "./session-gate.ts";

export const EVENT_STREAM = /^\s*text\/event-stream\b/i;

/** The headers of the followed Socket.IO handshakes. Socket.IO's copy of a handshake shares them. */
const handshakes = new WeakSet<IncomingMessage["headers"]>();

/** Follows an upgraded socket or a Socket.IO connection. `end` is as for `describeRequest`. */
export function followConnection(
  visit: Visit,
  request: EngineRequest,
  end: ServerResponse | Duplex,
): void {
  // Ordinary requests are recognized by their description, which is faster to read than Express's.
  const { isTransport, method, header } = SessionActions.stateOf(visit.coatcheck).request;
  if (isTransport === true && request._query?.transport === "polling" && "hasHeader" in end) {
    followPolling(visit, request, end);
  } else if (
    (method === "CONNECT" || isUpgrade(request, header("upgrade"))) &&
    "socket" in request
  ) {
    const exchange = { request, output: end instanceof Duplex ? end : socketOf(request) };
    if (isTransport === true) handshakes.add(request.headers);
    if (!PollingConnection.join(exchange)) follow(visit, exchange);
  } else if (isTransport === true) {
    warnIfUnseen(visit, request);
  } else if ((end as Partial<ServerResponse>).headersSent === true) {
    // The stream began before its session was checked, and its content type may be unreadable.
    follow(visit, { request, output: end });
  }
}

/** Follows a response if it is a stream of server-sent events. Call it as the headers are sent. */
export function followEventStream(
  visit: Visit,
  response: ServerResponse,
  contentType: unknown = response.getHeader("content-type"),
): void {
  if (EVENT_STREAM.test(String(contentType)))
    follow(visit, { request: response.req, output: response });
}

/** A middleware in `io.use` may get only a finished request or a copy, which leads to no socket. */
function warnIfUnseen({ coatcheck }: Visit, { headers }: IncomingMessage): void {
  const { userToken, context } = SessionActions.stateOf(coatcheck);
  if (userToken === undefined || handshakes.has(headers)) return;
  context.reporter.warnOnce(
    "cannot close a Socket.IO connection when its session ends",
    "register the middleware with io.engine.use",
  );
}

/** Node sets `upgrade` only if the server listens for upgrades, and a route can take the socket too. */
function isUpgrade(request: IncomingMessage & { upgrade?: boolean }, protocol?: string): boolean {
  if (protocol === undefined) return false;
  return request.upgrade === true || protocol.toLowerCase() === "websocket";
}

/** The streams of an HTTP/2 connection share its socket. */
function socketOf(request: IncomingMessage & { stream?: Duplex }): Duplex {
  return request.httpVersionMajor === 2 && request.stream ? request.stream : request.socket;
}

function follow(visit: Visit, exchange: Exchange): void {
  visit.closeWithSession(closeExchange.bind(undefined, visit, exchange));
}

/** Closes an exchange whose session has ended, after the handler's last message if it has one. */
export function closeExchange(visit: Visit, exchange: Exchange, refusal: SessionRefusal): void {
  if (hasFarewell(visit) || exchange.output.writableEnded) closeAfterFarewell(exchange, refusal);
  else closeAtOnce(exchange, refusal);
}

function followPolling(visit: Visit, request: EngineRequest, response: ServerResponse): void {
  const isFirst = (request._query?.sid ?? "") === "";
  if (!isFirst) PollingConnection.join({ request, output: response });
  if (!isFirst || SessionActions.stateOf(visit.coatcheck).session === undefined) return;
  handshakes.add(request.headers);
  const connection =
    PollingConnection.startedBy(request) ?? new PollingConnection(request, response);
  visit.closeWithSession((refusal) => {
    if (hasFarewell(visit)) connection.closeAfterFarewell(refusal);
    else connection.close();
  });
}

function hasFarewell({ coatcheck }: Visit): boolean {
  return isHandlerNotified(SessionActions.stateOf(coatcheck).request);
}
