import type { IncomingMessage, ServerResponse } from "node:http";
import { Readable } from "node:stream";

import { abortSignalOf, RelayedBody } from "./fetch-body.ts";
import { headerReader, peekForm } from "./fetch-messages.ts";
import { copyResponse } from "./fetch-response.ts";
import type { GateRequest } from "./gate-context.ts";
import { nodeAddressOf, onNodeEnd } from "./node-http.ts";
import { closeExchange, followConnection } from "./node-streams.ts";
import { RequestEnd } from "./request-end.ts";
import { isHandlerNotified } from "./request-follower.ts";
import { SessionActions } from "./session-actions.ts";
import type { Visit } from "./session-gate.ts";

/** A Fetch API request as a `GateRequest`. It ends when the response body has been sent. */
export class FetchRequest implements GateRequest<Request> {
  readonly native: Request;
  readonly method: string;
  readonly ipAddress: string | undefined;
  readonly isEncrypted: boolean;
  readonly header: GateRequest<Request>["header"];
  readonly #env: unknown;
  /** A separate object, because a body refers to `end` and must not retain the request. */
  readonly #ending = new RequestEnd();
  readonly end: () => void = this.#ending.end;

  /** `env` is the second argument that the server passes to a handler. */
  constructor(request: Request, env?: unknown) {
    this.native = request;
    this.method = request.method;
    this.ipAddress = nodeAddressOf(env);
    this.isEncrypted = request.url.startsWith("https:");
    this.header = headerReader(request);
    this.#env = env;
  }

  async form(): Promise<unknown> {
    return await peekForm(this.native);
  }

  onEnd(listener: () => void): void {
    // The body of a pipelined response is never read or cancelled if its connection closes first.
    if (!this.#ending.hasEnded && !this.#ending.hasListeners) onNodeEnd(this.#env, this.end);
    this.#ending.onEnd(listener);
  }

  /** Returns the response to send, with the visit's headers. */
  deliver(visit: Visit, response: Response): Response {
    // The response to a WebSocket handshake cannot be copied.
    if (response.status < 200) return response;
    // A WebSocket outlives Hono's placeholder response, so the end of that response ends nothing.
    const isUpgraded =
      this.native.headers.has("upgrade") && response.status === 200 && response.body === null;
    const { session } = SessionActions.stateOf(visit.coatcheck);
    const mayFollow = session !== undefined || this.#ending.hasListeners;
    const onEnd = mayFollow && !isUpgraded ? this.end : undefined;
    const copy = copyResponse(response, { incoming: this, visit, onEnd });
    if (isUpgraded) this.#followSocket(visit);
    // The body of a HEAD response may never be read, so end the request now.
    if (this.method === "HEAD") this.end();
    return copy;
  }

  /** Ends a stream of server-sent events with the user's session. Returns the body to send. */
  followEvents(visit: Visit, body: ReadableStream<Uint8Array>): ReadableStream<Uint8Array> {
    if (SessionActions.stateOf(visit.coatcheck).userToken === undefined) return body;
    const { outgoing } = nodeBindingsOf(this.#env);
    // Only the server's own response can also stop an upload, and drop a peer that does not read.
    if (outgoing !== undefined) {
      visit.closeWithSession((refusal) => {
        // The server cancels the body in its own listener, after which a handler could not close it.
        outgoing.prependOnceListener("close", abortSignalOf.bind(undefined, this.native, refusal));
        closeExchange(visit, { request: outgoing.req, output: outgoing }, refusal);
      });
      return body;
    }
    const relayed = new RelayedBody(body);
    visit.closeWithSession((refusal) => {
      if (isHandlerNotified(this)) relayed.closeAfterFarewell(this.native, refusal);
      else relayed.close(this.native, refusal);
    });
    return relayed.stream;
  }

  /** Only Hono's helpers for Node pass the socket, with a request that has no response. */
  #followSocket(visit: Visit): void {
    const { incoming, outgoing } = nodeBindingsOf(this.#env);
    if (incoming !== undefined && outgoing === undefined)
      followConnection(visit, incoming, incoming.socket);
  }
}

function nodeBindingsOf(env: unknown): { incoming?: IncomingMessage; outgoing?: ServerResponse } {
  const bindings = Object(env) as { incoming?: IncomingMessage };
  return bindings.incoming instanceof Readable ? bindings : {};
}
