// Closes Node's responses and upgraded sockets after their session has ended (P-169).

import type { IncomingMessage, ServerResponse } from "node:http";
import { type Duplex, finished, type Readable } from "node:stream";

import { systemClock } from "../base/clock.ts";
import type { SessionRefusal } from "./refusal.ts";

/** How long a handler that follows the session may still write, as compression needs. */
export const FAREWELL_MS = 250;
/** How long a peer has to read that handler's last message. */
const READ_MS = 5_000;

const LAST_CHUNK = "0\r\n\r\n";

/** A request, and the response or upgraded socket that answers it. */
export interface Exchange {
  readonly request: IncomingMessage;
  readonly output: ServerResponse | Duplex;
}

/** Closes the exchange as if the peer had disconnected, which every handler must expect. */
export function disconnect({ request, output }: Exchange, refusal?: SessionRefusal): void {
  // A proxy closes the other side of an upgraded socket only after an end or an error.
  if ("push" in output) output.on("error", ignore).destroy(refusal);
  else output.destroy();
  // HTTP/2 would end the body as if it were complete, and HTTP/1 would deliver what it has buffered.
  if (hasUnreadBody(request)) request.on("error", ignore).destroy(refusal);
}

/**
 * Closes the exchange now. The peer of a response sees a regular end, so that it logs no error. The
 * handler must still see a disconnect: after `end`, no signal aborts, and a `pipeline` never settles.
 */
export function closeAtOnce(exchange: Exchange, refusal: SessionRefusal): void {
  const { request, output } = exchange;
  // A compressed body would be truncated.
  const canEnd =
    "chunkedEncoding" in output && output.chunkedEncoding && !output.hasHeader("content-encoding");
  if (canEnd && !isUploading(request)) output.socket?.write(LAST_CHUNK);
  disconnect(exchange, refusal);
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
