import { headerReader, peekForm } from "./fetch-messages.js";
import { copyResponse } from "./fetch-response.js";
import type { GateRequest } from "./gate-context.js";
import { nodeAddressOf, onNodeEnd } from "./node-http.js";
import { RequestEnd } from "./request-end.js";
import type { Visit } from "./session-gate.js";

/** A Fetch API request as a `GateRequest`. It ends when the response body has been sent. */
export class FetchRequest extends RequestEnd implements GateRequest<Request> {
  readonly native: Request;
  readonly method: string;
  readonly ipAddress: string | undefined;
  readonly isEncrypted: boolean;
  readonly header: GateRequest<Request>["header"];
  readonly #env: unknown;

  /** `env` is the second argument that the server passes to a handler. */
  constructor(request: Request, env?: unknown) {
    super();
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

  override onEnd(listener: () => void): void {
    // The body of a pipelined response is never read or cancelled if its connection closes first.
    if (!this.hasEnded && !this.hasListeners) onNodeEnd(this.#env, this.end);
    super.onEnd(listener);
  }

  /** Returns the response to send, with the visit's headers. */
  deliver(visit: Visit, response: Response): Response {
    // The response to a WebSocket handshake cannot be copied.
    if (response.status < 200) return response;
    // A WebSocket outlives Hono's placeholder response, so the end of that response ends nothing.
    const isUpgraded =
      this.native.headers.has("upgrade") && response.status === 200 && response.body === null;
    const mayFollow = visit.coatcheck.session !== undefined || this.hasListeners;
    const copy = copyResponse(response, visit, mayFollow && !isUpgraded ? this.end : undefined);
    // The body of a HEAD response may never be read, so end the request now.
    if (this.method === "HEAD") this.end();
    return copy;
  }
}
