import { type IncomingMessage, ServerResponse } from "node:http";

import onHeaders from "on-headers";

/** The methods that send something to the client. */
export type Output = "writeHead" | "flushHeaders" | "write" | "end";
/** A method of a response. */
export type Method = (this: unknown, ...given: unknown[]) => unknown;
type Callback = (error?: unknown) => void;

/** The headers that decide whether Node accepts a head or a chunk. */
const FRAMING_HEADERS = ["content-length", "transfer-encoding", "trailer"] as const;
const HEADER_METHODS = ["setHeader", "setHeaders", "appendHeader", "removeHeader"] as const;

/**
 * The output of a response during one hold. Each call first goes to a stand-in, a Node response
 * without a socket, so it throws exactly what Node would throw. The real response meanwhile reports
 * the state that it will have once the calls have been sent.
 */
export class HeldOutput {
  readonly #response: ServerResponse;
  readonly #original: Record<Output, Method>;
  /** Set by the first call that Node accepts. */
  #standIn: ServerResponse | undefined;
  readonly #queue: { readonly method: Method; readonly given: unknown[] }[] = [];
  readonly #undo: (() => void)[] = [];
  /** The calls that close the connection, if they were made after the end. */
  readonly #closes: (() => void)[] = [];
  /** A status that was assigned after the head. It is readable later, but is not sent. */
  readonly #lateStatus: Record<string, unknown> = {};
  #bytes = 0;
  #needsDrain = false;

  constructor(response: ServerResponse, original: Record<Output, Method>) {
    this.#response = response;
    this.#original = original;
  }

  /** Queues a call, and returns or throws as the response's own method does. */
  add(output: Output, call: unknown[]): unknown {
    const response = this.#response;
    const given = output === "writeHead" ? applyHead(response, call) : call;
    const standIn = this.#standIn ?? standInFor(response);
    if (output === "write" && (standIn.writableEnded || response.destroyed)) {
      this.#refuseWrite(given);
      return false;
    }
    const values = given.filter((value, at) => at === 0 || typeof value !== "function");
    (standIn as unknown as Record<Output, Method>)[output](...values);
    if (this.#standIn === undefined && !response.headersSent) this.#showHead(standIn);
    this.#standIn = standIn;
    this.#enqueue(this.#original[output], given);
    if (output === "end") this.#showEnd(standIn);
    if (output !== "write") return output === "flushHeaders" ? undefined : response;
    // Count only the body, so that an earlier `compression` fills up too. It takes over the drain
    // listeners, which would otherwise never be called.
    this.#bytes += Buffer.byteLength(values[0] as string, values[1] as BufferEncoding);
    this.#needsDrain = this.#bytes >= standIn.writableHighWaterMark;
    return !this.#needsDrain;
  }

  /** Gives the response its own state back. */
  restore(): void {
    for (const undo of this.#undo.reverse()) undo();
  }

  /** Makes the queued calls. */
  send(): void {
    const response = this.#response;
    let willDrain = false;
    for (const { method, given } of this.#queue.splice(0)) {
      if (method.apply(response, given) === false) willDrain = true;
    }
    Object.assign(response, this.#lateStatus);
    const isOpen = this.#standIn?.writableEnded === false && !response.destroyed;
    if (this.#needsDrain && isOpen && !willDrain) process.nextTick(() => response.emit("drain"));
  }

  /** Fails the callbacks of the queued calls, after the error page so that they cannot alter it. */
  discard(error: unknown): void {
    const callbacks = this.#queue.splice(0).map(({ given }) => callbackOf(given));
    function fail(): void {
      for (const callback of callbacks) callback?.(error);
    }
    if (this.#response.destroyed) process.nextTick(fail);
    else this.#response.once("close", fail);
  }

  /** Closes the connection if that was delayed. */
  closeIfRequested(): void {
    for (const close of this.#closes) close();
  }

  #enqueue(method: Method, given: unknown[]): void {
    const isRepeatedFlush = given.length === 0 && this.#queue.at(-1)?.method === method;
    if (!isRepeatedFlush) this.#queue.push({ method, given });
  }

  #refuseWrite(given: unknown[]): void {
    const response = this.#response;
    if (this.#standIn?.writableEnded !== true) {
      standInFor(response)
        .destroy()
        .write(...(given as [string]));
      return;
    }
    refuseLate("write", given, (error) => {
      // express-session accepts this write, so it must not end the process.
      if (response.listenerCount("error") > 0 && !response.destroyed) response.emit("error", error);
    });
  }

  #showHead(standIn: ServerResponse): void {
    const response = this.#response;
    const { flush } = response as { flush?: Method };
    this.#override(response, {
      ...methodsOf(standIn, HEADER_METHODS),
      headersSent: { value: true },
      // Older middleware reads this instead of `headersSent`.
      _header: { value: Reflect.get(standIn, "_header") as unknown, writable: true },
      statusCode: this.#statusMember(standIn, "statusCode"),
      statusMessage: this.#statusMember(standIn, "statusMessage"),
      writableLength: { get: () => this.#bytes },
      writableNeedDrain: {
        get: () => this.#needsDrain && !standIn.writableEnded && !response.destroyed,
      },
      // `compression` adds this method, which has no effect before it has seen the writes.
      ...(flush && { flush: { value: this.#enqueue.bind(this, flush, []), writable: true } }),
    });
  }

  #statusMember(standIn: ServerResponse, name: "statusCode" | "statusMessage"): PropertyDescriptor {
    return {
      get: () => this.#lateStatus[name] ?? standIn[name],
      set: (value: unknown) => (this.#lateStatus[name] = value),
    };
  }

  #showEnd(standIn: ServerResponse): void {
    const response = this.#response;
    // Node refuses writes once `finished` is set, and earlier middleware may still have some to make.
    const isWrapped = this.#original.write !== Reflect.get(ServerResponse.prototype, "write");
    this.#override(response, {
      ...methodsOf(standIn, ["addTrailers"]),
      ...(!isWrapped && { finished: { value: true, writable: true } }),
      writableEnded: { value: true },
      writableFinished: { value: false },
    });
    // A real response would have reached the socket by now. Express closes it for an error after the
    // response, and `server.close()` closes it as idle.
    const { socket } = response;
    if (socket === null || !(response instanceof ServerResponse)) return;
    this.#delayClose(response, "destroy", () => socket.writable);
    this.#delayClose(socket, "end", () => socket.readable);
    this.#delayClose(socket, "destroy", ([error]) => error === undefined && socket.readable);
  }

  #delayClose(target: object, name: string, canWait: (given: unknown[]) => boolean): void {
    const method = Reflect.get(target, name) as Method;
    const closes = this.#closes;
    function value(...given: unknown[]): unknown {
      if (!canWait(given)) return method.apply(target, given);
      closes.push(() => method.apply(target, given));
      return target;
    }
    this.#override(target, { [name]: { value, writable: true } });
  }

  #override(target: object, members: PropertyDescriptorMap): void {
    for (const [name, member] of Object.entries(members)) {
      const own = Object.getOwnPropertyDescriptor(target, name);
      Object.defineProperty(target, name, { ...member, configurable: true });
      this.#undo.push(() => {
        if (own === undefined) Reflect.deleteProperty(target, name);
        else Object.defineProperty(target, name, own);
      });
    }
  }
}

/** Returns the callback of a `write` or an `end`. */
export function callbackOf(given: readonly unknown[]): Callback | undefined {
  return given.find((value) => typeof value === "function") as Callback | undefined;
}

/** Passes Node's error for a chunk after the end to the call's callback and to `onError`. */
export function refuseLate(output: "write" | "end", given: unknown[], onError: Callback): void {
  const ended = createStandIn("GET").end().on("error", onError);
  (ended as unknown as Record<Output, Method>)[output](...given);
}

function createStandIn(method: string | undefined): ServerResponse {
  const request = { method, httpVersionMajor: 1, httpVersionMinor: 1 };
  // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- Node reads only these fields
  return new ServerResponse(request as IncomingMessage);
}

function standInFor(response: ServerResponse): ServerResponse {
  const standIn = createStandIn((response.req as IncomingMessage | undefined)?.method);
  if (response.headersSent) return standIn.writeHead(200);
  const { statusCode, strictContentLength } = response;
  Object.assign(standIn, { statusCode, strictContentLength });
  // Reading the message of an HTTP/2 response emits a warning.
  if (response instanceof ServerResponse) standIn.statusMessage = response.statusMessage;
  for (const name of FRAMING_HEADERS) {
    const value = response.getHeader(name);
    if (value !== undefined) standIn.setHeader(name, value);
  }
  return standIn;
}

/** Stores the status and headers of a `writeHead` call unsent, and returns its other arguments. */
function applyHead(response: ServerResponse, given: unknown[]): unknown[] {
  const parser = { writeHead: (...rest: unknown[]): unknown[] => rest };
  onHeaders(parser as unknown as ServerResponse, () => undefined);
  return parser.writeHead.apply(response, given);
}

function methodsOf(standIn: ServerResponse, names: readonly string[]): PropertyDescriptorMap {
  const members: PropertyDescriptorMap = {};
  for (const name of names) {
    const method = Reflect.get(standIn, name) as Method | undefined;
    members[name] = { value: method?.bind(standIn), writable: true };
  }
  return members;
}
