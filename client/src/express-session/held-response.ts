import type { ServerResponse } from "node:http";
import type { Readable } from "node:stream";

import {
  applyHead,
  callbackOf,
  HeldOutput,
  type Method,
  type Output,
  refuseLate,
} from "./held-output.ts";

/** The work that a response waits for. */
interface Hold {
  /** Runs before the headers and again before the end. Returns a promise if there is work to do. */
  prepare(status: number): Promise<void> | undefined;
}

/** Receives the failure of that work. The held output has been discarded by then. */
type OnError = (error: unknown) => void;

/** A response's methods before they were wrapped. It is a class for the same reason as `OpenVisit`. */
class OriginalMethods {
  readonly writeHead: Method;
  readonly flushHeaders: Method;
  readonly write: Method;
  readonly end: Method;

  constructor(methods: Record<Output, Method>) {
    this.writeHead = methods.writeHead;
    this.flushHeaders = methods.flushHeaders;
    this.write = methods.write;
    this.end = methods.end;
  }
}

/** The headers that describe the discarded response, and would be wrong for an error page. */
const DESCRIBES_RESPONSE =
  /^(?:content-(?!security)|(?:cache-control|etag|expires|last-modified|location|trailer|transfer-encoding)$)/;

/**
 * Delays a response while `prepare` runs. The authority issues the token, so the headers cannot be
 * sent before the session is saved.
 */
export class HeldResponse {
  readonly #response: ServerResponse;
  readonly #hold: Hold;
  readonly #onError: OnError;
  readonly #original: Record<Output, Method>;
  /** The streams that were piped to the response. */
  readonly #sources: Readable[] = [];
  /** The delayed calls, while the response is held. */
  #held: HeldOutput | undefined;
  /** True if the headers or the end were held after `prepare` last started. */
  #isPrepareDue = false;
  #phase: "unsent" | "streaming" | "ended" | "failed" = "unsent";

  /** Wraps the response's output methods. */
  static install(response: ServerResponse, hold: Hold, onError: OnError): HeldResponse {
    return new HeldResponse(response, hold, onError);
  }

  private constructor(response: ServerResponse, hold: Hold, onError: OnError) {
    const methods = response as unknown as Record<Output, Method>;
    this.#response = response;
    this.#hold = hold;
    this.#onError = onError;
    this.#original = new OriginalMethods(methods);
    // These are not function literals, for the reason that `OpenVisit` gives.
    methods.writeHead = this.#call.bind(this, "writeHead");
    methods.flushHeaders = this.#call.bind(this, "flushHeaders");
    methods.write = this.#call.bind(this, "write");
    methods.end = this.#call.bind(this, "end");
    response.on("pipe", (source) => this.#sources.push(source));
  }

  #call(output: Output, ...args: unknown[]): unknown {
    if (output === "flushHeaders" && this.#phase === "unsent" && !this.#response.headersSent) {
      // Later middleware such as `compression` must see the head before it sees the body.
      this.#response.writeHead(this.#response.statusCode);
    }
    const phase = this.#phase;
    if (phase === "failed") return output === "write" ? false : this.#response;
    if (phase === "ended" && output === "end") return this.#repeatEnd(args);
    // Calls must pass after the end too, because the original `end` may make them.
    if (phase !== "unsent" && output !== "end") return this.#pass(output, args);
    this.#phase = output === "end" ? "ended" : "streaming";
    try {
      // `prepare` must see the status and the headers that `writeHead` passes.
      const rest = output === "writeHead" ? applyHead(this.#response, args) : args;
      if (this.#held === undefined) this.#prepare(this.#response.statusCode);
      else this.#isPrepareDue = true;
      return this.#pass(output, rest);
    } catch (error) {
      // The arguments were invalid, and an error handler must still be able to respond.
      this.#phase = this.#response.headersSent ? "streaming" : "unsent";
      throw error;
    }
  }

  #pass(output: Output, args: unknown[]): unknown {
    return this.#held === undefined
      ? this.#original[output].apply(this.#response, args)
      : this.#held.add(output, args);
  }

  /** Like express-session, emits no error for a second end, because it would end the process. */
  #repeatEnd(args: unknown[]): ServerResponse {
    const response = this.#response;
    const callback = callbackOf(args);
    if (callback === undefined) return response;
    const hasChunk = Boolean(args[0]) && args[0] !== callback;
    if (hasChunk) refuseLate("end", args, () => undefined);
    else if (response.writableFinished) this.#original.end.call(response, callback);
    else response.once("finish", callback);
    return response;
  }

  #prepare(status: number): void {
    const work = this.#hold.prepare(status);
    if (work === undefined) return;
    const held = (this.#held = new HeldOutput(this.#response, this.#original));
    // Only `onError` itself can fail here.
    this.#wait(work, held).catch(() => this.#response.destroy());
  }

  async #wait(first: Promise<void>, held: HeldOutput): Promise<void> {
    try {
      try {
        await first;
        while (this.#isPrepareDue) {
          this.#isPrepareDue = false;
          await this.#hold.prepare(this.#response.statusCode);
        }
      } finally {
        this.#held = undefined;
        held.restore();
      }
      held.send();
    } catch (error) {
      held.discard(error);
      this.#fail(error);
    } finally {
      held.closeIfRequested();
    }
  }

  #fail(error: unknown): void {
    const response = this.#response;
    this.#phase = "failed";
    if (response.headersSent) {
      // An incomplete response is the only way left to report the failure to the client.
      response.destroy();
    } else {
      for (const source of this.#sources) (source as Partial<Readable>).unpipe?.(response);
      // The discarded calls may include the `uncork` of a `cork` that preceded the hold.
      for (let corks = response.writableCorked; corks > 0; corks -= 1) response.uncork();
      // Bypass later middleware such as `compression`, which regards the response as finished.
      Object.assign(response, this.#original, { statusCode: 500, statusMessage: "" });
      for (const name of response.getHeaderNames()) {
        if (DESCRIBES_RESPONSE.test(name)) response.removeHeader(name);
      }
      // The handler may write again after the error page, which would otherwise end the process.
      response.on("error", () => undefined);
    }
    this.#onError(error);
    if (!response.headersSent) this.#reserveForErrorPage();
  }

  /** Drops the failed handler's writes until an asynchronous error handler has begun its page. */
  #reserveForErrorPage(): void {
    const response = this.#response;
    const methods = response as unknown as Record<Output, Method>;
    const { write } = methods;
    methods.write = (...args) =>
      (response.headersSent || response.hasHeader("content-type")) && write.apply(response, args);
  }
}
