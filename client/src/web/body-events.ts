import type { IncomingMessage } from "node:http";

import { isSafeMethod } from "./csrf.ts";
import type { RequestSession } from "./request-session.ts";
import { runHandler } from "./session-actions.ts";

/**
 * Runs the listeners of a body that is still unread as part of the handler (P-171). Node would run
 * them in the connection's context, and with them every handler behind a parser such as multer.
 */
export function runBodyEventsInHandler(coatcheck: RequestSession, request: IncomingMessage): void {
  if (isSafeMethod(request.method ?? "") || !request.readable) return;
  request.emit = (runHandler<[event: string], boolean>).bind(
    undefined,
    coatcheck,
    request.emit.bind(request),
  );
}
