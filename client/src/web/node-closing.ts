// Closes Node's responses and upgraded sockets after their session has ended (P-169).

import type { IncomingMessage, ServerResponse } from "node:http";
import { Socket } from "node:net";
import { type Duplex, finished, type Readable } from "node:stream";

import { systemClock } from "../base/clock.ts";
import type { SessionRefusal } from "./refusal.ts";

/** How long a handler that follows the session may still write, as compression needs. */
export const FAREWELL_MS = 250;
/** How long a peer has to read that handler's last message. */
const READ_MS = 5_000;

/** A request, and the response or upgraded socket that answers it. */
export interface Exchange {
  readonly request: IncomingMessage;
  readonly output: ServerResponse | Duplex;
}

/** Closes the exchange as if the peer had disconnected, which every handler must expect. */
export function disconnect({ request, output }: Exchange, refusal?: SessionRefusal): void {
  output.destroy();
  // HTTP/2 would end the body as if it were complete, and HTTP/1 would deliver what it has buffered.
  if (hasUnreadBody(request)) request.on("error", ignore).destroy(refusal);
}

/** Closes the exchange now. A response ends regularly if it can, so that the peer logs no error. */
export function closeAtOnce(exchange: Exchange, refusal: SessionRefusal): void {
  const { request, output } = exchange;
  if ("push" in output || isUploading(request)) {
    disconnect(exchange, refusal);
    return;
  }
  const { socket } = request;
  const { bytesRead } = socket;
  // Fastify's `inject` has only a stand-in.
  const hasOwnSocket = request.httpVersionMajor === 1 && socket instanceof Socket;
  endAndMute(output);
  systemClock.setTimer(FAREWELL_MS, () => {
    if (!output.writableFinished) disconnect(exchange, refusal);
    // Some handlers stop only when the socket closes. The peer may be using it for another request.
    else if (hasOwnSocket && socket.bytesRead === bytesRead) socket.destroy();
  });
}

/** Stops the peer's messages at once, and closes the exchange after the handler's last message. */
export function closeAfterFarewell(exchange: Exchange, refusal: SessionRefusal): void {
  const { request, output } = exchange;
  const hasUpload = isUploading(request);
  if ("push" in output) discardInput(output);
  else if (hasUpload) request.push = () => false;
  function endOutput(): void {
    // The last message may be behind others in a stream that waits for the peer.
    if (output.writableNeedDrain && output.listenerCount("drain") > 0)
      ending = systemClock.setTimer(FAREWELL_MS, endOutput);
    else if (!output.writableEnded) endAndMute(output);
  }
  let ending = systemClock.setTimer(FAREWELL_MS, endOutput);
  const deadline = systemClock.setTimer(READ_MS, () => {
    disconnect(exchange, refusal);
  });
  finished(output, () => {
    ending.cancel();
    deadline.cancel();
    if (hasUpload) disconnect(exchange, refusal);
  });
}

function hasUnreadBody(request: IncomingMessage): boolean {
  return request.method !== "GET" && !request.readableEnded;
}

function isUploading(request: IncomingMessage): boolean {
  return hasUnreadBody(request) && !request.complete;
}

/** Keeps reading, because closing a socket with unread data resets it, which can lose its output. */
function discardInput(socket: Readable): void {
  const push = socket.push.bind(socket);
  socket.push = (chunk: unknown) => chunk !== null || push(null);
}

/** A write after the end would destroy the output, and with it the messages that are still queued. */
function endAndMute(output: Exchange["output"]): void {
  output.on("error", ignore);
  output.end();
  Object.assign(output, { write: () => false, end: () => output });
}

function ignore(): void {
  // The connection is closing anyway.
}
