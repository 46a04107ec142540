import type { IncomingMessage, ServerResponse } from "node:http";

import { systemClock } from "../base/clock.ts";

/** The largest request body that an HTTP listener accepts. */
export const BODY_BYTES_MAX = 1024 * 1024;

/** The time that a client which is still sending has to read the response, in ms. */
const LINGER_MS = 500;

/** True if the Content-Length of a request is above the limit. */
export function isDeclaredTooLarge({ headers }: IncomingMessage): boolean {
  return Number(headers["content-length"]) > BODY_BYTES_MAX;
}

/** True if a request has a body of unknown length. */
export function isChunked({ headers }: IncomingMessage): boolean {
  return headers["transfer-encoding"] !== undefined;
}

/** Reads a body. Stops reading, and resolves to undefined, as soon as it exceeds the limit. */
export async function readBody(request: IncomingMessage): Promise<Buffer | undefined> {
  const parts: Buffer[] = [];
  let bytes = 0;
  for await (const part of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
    bytes += part.length;
    if (bytes > BODY_BYTES_MAX) return undefined;
    parts.push(part);
  }
  return Buffer.concat(parts);
}

/**
 * Sends a response with `Connection: close` and a Content-Length, without reading the rest of the
 * request. The connection ends a moment later: closing it on unread data sends a reset, which can
 * overtake the response.
 */
export function endWithoutReading(response: ServerResponse, text: string): void {
  response.flushHeaders();
  response.write(text);
  systemClock.setTimer(LINGER_MS, () => response.end());
}
