import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Duplex } from "node:stream";

import { isPending } from "../base/awaitable.ts";
import { errorClassOf } from "../base/errors.ts";
import type { SessionClient } from "../session-client.ts";
import { runBodyEventsInHandler } from "../web/body-events.ts";
import type { GateRequest } from "../web/gate-context.ts";
import { type GateOptions, readRule, type Rule } from "../web/gate-options.ts";
import {
  describeRequest,
  refuseHandshake,
  refuseRequest,
  writeHeadersInTime,
} from "../web/node-http.ts";
import { followConnection } from "../web/node-streams.ts";
import type { RequestSession } from "../web/request-session.ts";
import { RequestSlot } from "../web/request-slot.ts";
import { RequestStart } from "../web/request-start.ts";
import { createGate, enterVisit, openVisit, refusalOf } from "../web/session-gate.ts";

export type { GateRequest } from "../web/gate-context.ts";
export { relayFormPost, sendRefusal } from "../web/node-http.ts";
export { type ResponseHeaders, SessionGate, type Visit } from "../web/session-gate.ts";
export * from "./common.ts";

/**
 * The adapter for a plain `node:http` server. If `open` or `upgrade` refuses a request, it sends
 * the response itself and resolves with `undefined`. It closes a user's event stream or upgraded
 * socket when the session ends.
 */
export interface HttpSessions {
  /**
   * Validates a request's token and returns its session object. With a rule, it refuses a request
   * whose session does not meet it. It rejects if an option callback throws.
   */
  open(
    request: IncomingMessage,
    response: ServerResponse,
    rule?: Rule,
  ): Promise<RequestSession | undefined>;
  /**
   * Checks a WebSocket handshake in the server's `upgrade` event. Without a rule, it requires a
   * logged-in user. It never rejects.
   */
  upgrade(
    request: IncomingMessage,
    socket: Duplex,
    rule?: Rule,
  ): Promise<RequestSession | undefined>;
  /**
   * Like `open`, but rejects with the `SessionRefusal` instead of sending it. To check an operation
   * on an open WebSocket, pass the handshake's request and `request.socket`.
   */
  check(
    request: IncomingMessage,
    response: ServerResponse | Duplex,
    rule?: Rule,
  ): Promise<RequestSession>;
}

const REQUEST_START = "http.server.request.start";
const starts = new RequestSlot<RequestStart>();

/**
 * A framework may check the session in a hook, whose context does not reach the handler. So the
 * request's own calls are collected from the server's `request` event on.
 */
function onRequestStart(message: unknown): void {
  const { request } = message as { request: IncomingMessage };
  starts.set(request, new RequestStart()).ownCalls.enter();
}

/**
 * Creates the adapter for `node:http`. Throws an `InvalidArgumentError` for an unknown or invalid
 * option.
 */
export function coatcheck(
  sessions: SessionClient,
  options?: GateOptions<IncomingMessage>,
): HttpSessions {
  const gate = createGate(sessions, options);
  // All adapters share one subscription.
  unsubscribe(REQUEST_START, onRequestStart);
  subscribe(REQUEST_START, onRequestStart);
  // Describing a handshake adds a listener to its socket, so its operations share one description.
  const described = new WeakMap<IncomingMessage, GateRequest<IncomingMessage>>();
  return {
    async check(request, response, rule) {
      const description = described.get(request) ?? describeRequest(request, response);
      described.set(request, description);
      const visit = await enterVisit(gate, description, starts.get(request));
      runBodyEventsInHandler(visit.coatcheck, request);
      writeHeadersInTime(visit, response as ServerResponse);
      followConnection(visit, request, response);
      const refusal = await refusalOf(visit, rule === undefined ? rule : readRule(rule));
      if (refusal !== undefined) throw refusal;
      return visit.coatcheck;
    },
    async open(request, response, rule) {
      const entered = enterVisit(gate, describeRequest(request, response), starts.get(request));
      const visit = isPending(entered) ? await entered : entered;
      runBodyEventsInHandler(visit.coatcheck, request);
      writeHeadersInTime(visit, response);
      followConnection(visit, request, response);
      const checked = refusalOf(visit, rule === undefined ? rule : readRule(rule));
      const refusal = isPending(checked) ? await checked : checked;
      if (refusal === undefined) return visit.coatcheck;
      refuseRequest(refusal, request, response);
      return undefined;
    },
    async upgrade(request, socket, rule = {}) {
      try {
        const visit = await openVisit(gate, describeRequest(request, socket));
        // The WebSocket library writes the response, so no cookie can be set after this point.
        visit.writeHeaders(new Headers());
        followConnection(visit, request, socket);
        const refusal = await refusalOf(visit, readRule(rule));
        if (refusal === undefined) return visit.coatcheck;
        refuseHandshake(socket, refusal.status, refusal.headers);
      } catch (thrown) {
        // No framework catches errors here, and an untrusted `Host` header can make `tenantId`
        // throw.
        refuseHandshake(socket, 500, {});
        const error = errorClassOf(thrown);
        gate.reporter.log(
          "the session check of a WebSocket handshake threw an error; responded with 500",
          { error },
        );
      }
      return undefined;
    },
  };
}
