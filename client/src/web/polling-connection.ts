/*
 * Tracks a Socket.IO connection that starts with long polling (P-169).
 *
 * Engine.IO shows a middleware only the HTTP requests. Handlers see the session of the first one,
 * whichever cookie the later ones have, so this file groups them by the connection's id.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { Server } from "node:net";

import { systemClock, type Timer } from "../base/clock.ts";
import { inBackground } from "../tracing/background.ts";
import { closeAfterFarewell, disconnect, type Exchange, FAREWELL_MS } from "./node-closing.ts";
import type { SessionRefusal } from "./refusal.ts";
import { RequestEnd } from "./request-end.ts";

/** A request with the properties that Engine.IO adds. */
export interface EngineRequest extends IncomingMessage {
  readonly _query?: { readonly sid?: string; readonly transport?: string };
  /** Set once the WebSocket handshake has succeeded. */
  readonly websocket?: unknown;
}

/** The packet with which Engine.IO answers a connection's first request. */
interface OpenPacket {
  readonly sid: string;
  readonly pingInterval: number;
  readonly pingTimeout: number;
}

const CLOSE_PACKET = "1";
const PACKET_SEPARATOR = "\u001e";

const byFirstRequest = new WeakMap<IncomingMessage, PollingConnection>();
const byId = new Map<string | undefined, PollingConnection>();
const observed = new WeakSet<Server>();

/**
 * The requests of one connection. Its end can only be inferred, so it is also enforced: once the
 * session is no longer followed, no request of the connection passes.
 */
export class PollingConnection {
  readonly ending = new RequestEnd();
  readonly #exchanges = new Map<IncomingMessage, Exchange>();
  #id: string | undefined;
  /** Engine.IO closes a connection that has had no request for this long. */
  #silenceMs = 0;
  #timer: Timer | undefined;
  /** True while the peer may still fetch messages, but not send any. */
  #isClosing = false;
  /** Engine.IO's listener for a broken poll, which closes the connection on its side. */
  #reportBrokenPoll: (() => void) | undefined;

  /** Returns the connection that this request has started, if it is tracked. */
  static startedBy(request: IncomingMessage): PollingConnection | undefined {
    return byFirstRequest.get(request);
  }

  /** Adds a later request to its connection. Returns false if that is not tracked. */
  static join(exchange: Exchange): boolean {
    const connection = byId.get((exchange.request as EngineRequest)._query?.sid);
    if (connection !== undefined) connection.#add(exchange);
    return connection !== undefined;
  }

  constructor(request: IncomingMessage, response: ServerResponse) {
    byFirstRequest.set(request, this);
    observe(request.socket.server ?? undefined);
    request.on("newListener", (event: string, listener: () => void) => {
      // Engine.IO sets `cleanup` just before it adds that listener.
      if (event === "close" && "cleanup" in request) this.#reportBrokenPoll ??= listener;
    });
    // A compressed response would hide the connection's id.
    delete request.headers["accept-encoding"];
    onBody(response, (body) => {
      const open = readOpenPacket(body);
      if (open !== undefined) this.#open(open);
      // A connection whose id is unknown could never be closed.
      else if (response.statusCode === 200) response.destroy();
    });
    this.#add({ request, output: response });
  }

  /** Closes the connection's requests, and refuses its later ones. */
  close(): void {
    if (this.ending.hasEnded) return;
    this.ending.end();
    for (const exchange of this.#exchanges.values())
      if (!exchange.output.writableEnded) disconnect(exchange);
    this.#forgetLater();
    // Between two polls, Engine.IO would notice nothing until its ping times out.
    this.#reportBrokenPoll?.();
  }

  /** Stops the peer's messages at once, but first lets it fetch the handler's last message. */
  closeAfterFarewell(refusal: SessionRefusal): void {
    this.#isClosing = true;
    for (const [request, exchange] of this.#exchanges) {
      if (isPoll(exchange)) continue;
      this.#exchanges.delete(request);
      if ("push" in exchange.output) closeAfterFarewell(exchange, refusal);
      else disconnect(exchange);
    }
    this.#setTimer(FAREWELL_MS, this.close.bind(this));
  }

  #open({ sid, pingInterval, pingTimeout }: OpenPacket): void {
    this.#id = sid;
    this.#silenceMs = pingInterval + pingTimeout;
    byId.set(sid, this);
    if (this.ending.hasEnded) this.#forgetLater();
  }

  /** Keeps refusing the id until Engine.IO has certainly closed the connection too. */
  #forgetLater(): void {
    this.#setTimer(2 * this.#silenceMs, () => {
      if (byId.get(this.#id) === this) byId.delete(this.#id);
    });
  }

  #add(exchange: Exchange): void {
    const { request, output } = exchange;
    if (this.#exchanges.has(request)) return;
    if (this.ending.hasEnded || (this.#isClosing && !isPoll(exchange))) {
      disconnect(exchange);
      return;
    }
    if (!this.#isClosing) this.#timer?.cancel();
    let hasClosePacket = false;
    if (!("push" in output)) onClosePacket(request, output, () => (hasClosePacket = true));
    const remove = (): void => {
      this.#exchanges.delete(request);
      this.#onLeft(exchange, hasClosePacket);
    };
    this.#exchanges.set(request, exchange);
    if (output.destroyed || request.socket.destroyed) remove();
    else output.once("close", remove);
  }

  #onLeft({ request, output }: Exchange, hasClosePacket: boolean): void {
    if (this.#isClosing || this.ending.hasEnded) return;
    const isIdle = this.#exchanges.size === 0;
    // The client continues to poll if its WebSocket handshake fails.
    const isBroken =
      "push" in output ? (request as EngineRequest).websocket !== undefined : !output.writableEnded;
    if (hasClosePacket || this.#id === undefined || (isIdle && isBroken)) this.close();
    else if (isIdle) this.#setTimer(this.#silenceMs, this.close.bind(this));
  }

  #setTimer(delayMs: number, run: () => void): void {
    this.#timer?.cancel();
    this.#timer = inBackground(() => systemClock.setTimer(delayMs, run));
  }
}

/**
 * Also finds a connection's requests if the application runs the middleware only on handshakes. The
 * listeners run after those of Engine.IO, which has then parsed the query but has read no message.
 */
function observe(server: Server | undefined): void {
  if (server === undefined || observed.has(server)) return;
  observed.add(server);
  function join(request: IncomingMessage, output: Exchange["output"]): void {
    PollingConnection.join({ request, output });
  }
  server.on("request", join);
  // A first listener would stop Node from treating an upgrade as an ordinary request.
  if (server.listenerCount("upgrade") > 0) server.on("upgrade", join);
}

/** True for a request with which the client only fetches messages. */
function isPoll({ request, output }: Exchange): boolean {
  return request.method === "GET" && !("push" in output);
}

/** Calls the listener just before the response is sent. Engine.IO passes the whole body to `end`. */
function onBody(response: ServerResponse, listener: (body: string) => void): void {
  const end = response.end.bind(response) as (...args: unknown[]) => ServerResponse;
  response.end = (...args: unknown[]) => {
    listener(typeof args[0] === "string" ? args[0] : "");
    return end(...args);
  };
}

/** Calls the listener if the client or the server closes the connection in this exchange. */
function onClosePacket(
  request: IncomingMessage,
  response: ServerResponse,
  listener: () => void,
): void {
  function check(body: Buffer | string): void {
    const text = body.toString();
    if (text === CLOSE_PACKET || text.endsWith(PACKET_SEPARATOR + CLOSE_PACKET)) listener();
  }
  onBody(response, check);
  // An earlier `data` listener would make the body flow before Engine.IO reads it.
  if (request.headers["content-length"] === "1")
    request.once("resume", () => request.on("data", check));
}

function readOpenPacket(body: string): OpenPacket | undefined {
  try {
    // The JSONP variant passes the packets to a function, as a string.
    const packets = body.startsWith("___eio")
      ? (JSON.parse(body.slice(body.indexOf('"'), body.lastIndexOf(")"))) as string)
      : body;
    return JSON.parse(/\{"sid":.*?"pingTimeout":[^}]*\}/.exec(packets)?.[0] ?? "") as OpenPacket;
  } catch {
    return undefined;
  }
}
