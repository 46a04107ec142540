import type { ServerResponse } from "node:http";

type Output = "writeHead" | "write" | "end";
type Method = (this: ServerResponse, ...given: unknown[]) => unknown;

/** The work that a response waits for. */
interface Hold {
  /** Runs before the headers and again before the end. Returns a promise if there is work to do. */
  readonly prepare: () => Promise<void> | undefined;
  /** Receives the failure of that work. The held output has been discarded by then. */
  readonly onError: (error: unknown) => void;
}

/** The headers that describe the discarded response, and would be wrong for an error page. */
const DESCRIBES_RESPONSE =
  /^(?:content-(?!security)|(?:cache-control|etag|expires|last-modified|location|transfer-encoding)$)/;

/**
 * Delays a response while `prepare` runs. The authority issues the token, so the headers cannot be
 * sent before the session is saved.
 */
export class HeldResponse {
  readonly #response: ServerResponse;
  readonly #hold: Hold;
  readonly #original: Record<Output, Method>;
  /** The delayed calls, while the response is held. A stream stops at the first `false`. */
  #queue: [Output, unknown[]][] | undefined;
  #phase: "unsent" | "streaming" | "ended" | "failed" = "unsent";

  /** Wraps the response's output methods. */
  static install(response: ServerResponse, hold: Hold): HeldResponse {
    return new HeldResponse(response, hold);
  }

  private constructor(response: ServerResponse, hold: Hold) {
    const methods = response as unknown as Record<Output, Method>;
    this.#response = response;
    this.#hold = hold;
    this.#original = { writeHead: methods.writeHead, write: methods.write, end: methods.end };
    for (const output of ["writeHead", "write", "end"] as const) {
      methods[output] = (...given) => this.#call(output, given);
    }
  }

  #call(output: Output, given: unknown[]): unknown {
    const heldResult = output === "write" ? false : this.#response;
    // Like express-session, ignore a second end, for which Node would emit an unhandled error. Other
    // calls must pass after the release, because the original `end` may make them.
    const isLate = this.#phase === "ended" && (output === "end" || this.#isHeld());
    if (this.#phase === "failed" || isLate) return heldResult;
    if (this.#queue !== undefined) {
      // Middleware such as `compression` calls `writeHead` for as long as no header has been sent.
      if (output !== "writeHead") this.#queue.push([output, given]);
      return heldResult;
    }
    const isDue = this.#phase === "unsent" || (this.#phase === "streaming" && output === "end");
    if (isDue) this.#phase = output === "end" ? "ended" : "streaming";
    const work = isDue ? this.#hold.prepare() : undefined;
    if (work === undefined) return this.#original[output].apply(this.#response, given);
    this.#wait(work, [output, given]).catch((error: unknown) => {
      this.#fail(error);
    });
    return heldResult;
  }

  async #wait(work: Promise<void>, first: [Output, unknown[]]): Promise<void> {
    const response = this.#response;
    const queue = (this.#queue = [first]);
    const restore = response.headersSent ? undefined : freezeHead(response);
    await work.finally(restore);
    this.#queue = undefined;
    this.#original[first[0]].apply(response, first[1]);
    for (const [output, given] of queue.slice(1)) this.#call(output, given);
    const isBlocked = queue.some(([output]) => output === "write");
    if (isBlocked && !this.#isHeld() && !response.writableNeedDrain) response.emit("drain");
  }

  #isHeld(): boolean {
    return this.#queue !== undefined;
  }

  #fail(error: unknown): void {
    const response = this.#response;
    this.#phase = "failed";
    if (response.headersSent) {
      // An incomplete response is the only way left to report the failure to the client.
      response.destroy();
    } else {
      // Bypass later middleware such as `compression`, which regards the response as finished.
      Object.assign(response, this.#original, { statusCode: 500, statusMessage: "" });
      for (const name of response.getHeaderNames()) {
        if (DESCRIBES_RESPONSE.test(name)) response.removeHeader(name);
      }
      // The handler may write again after the error page, which would otherwise end the process.
      response.on("error", () => undefined);
    }
    this.#hold.onError(error);
  }
}

/** Makes the status and headers behave as if they had been sent. Returns a function that ends this. */
function freezeHead(response: ServerResponse): () => void {
  const { statusCode, statusMessage } = response;
  const own = Object.getOwnPropertyDescriptor(response, "setHeader");
  Object.defineProperties(response, {
    headersSent: { value: true, configurable: true },
    setHeader: { value: refuseHeader, configurable: true },
  });
  return () => {
    Reflect.deleteProperty(response, "headersSent");
    if (own === undefined) Reflect.deleteProperty(response, "setHeader");
    else Object.defineProperty(response, "setHeader", own);
    Object.assign(response, { statusCode, statusMessage });
  };
}

function refuseHeader(): never {
  const error = new Error("Cannot set headers after they are sent to the client");
  throw Object.assign(error, { code: "ERR_HTTP_HEADERS_SENT" });
}
