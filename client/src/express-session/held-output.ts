import { type IncomingMessage, ServerResponse } from "node:http";

import onHeaders from "on-headers";

/** The methods that send something to the client. */
export type Output = "writeHead" | "flushHeaders" | "write" | "end";
export type Method = (this: unknown, ...args: unknown[]) => unknown;
type Callback = (error?: unknown) => void;

/** The headers that decide whether Node accepts a head or a chunk. */
const FRAMING_HEADERS = ["content-length", "transfer-encoding", "trailer"] as const;
const HEADER_METHODS = ["setHeader", "setHeaders", "appendHeader", "removeHeader"] as const;

/** The values that a held response reports in place of those of its prototype's getters. */
const SHOWN = Symbol("shown");
type State = "headersSent" | `writable${"Length" | "NeedDrain" | "Ended" | "Finished"}`;
type Shown = Partial<Record<State, () => unknown>>;
type Showing = ServerResponse & { [SHOWN]?: Shown | undefined };

/**
 * All responses share these getters. V8 allocates accessors in its old generation, so a closure would
 * retain the whole request until a full garbage collection.
 */
const getters: Partial<Record<State, PropertyDescriptor>> = {};

function sharedGetter(name: State): PropertyDescriptor {
  return (getters[name] ??= {
    configurable: true,
    get(this: Showing): unknown {
      return this[SHOWN]?.[name]?.() ?? Reflect.get(prototypeBehind(this, name), name, this);
    },
  });
}

/** Returns the prototype of a property's owner. `object` can be a wrapper of that owner. */
function prototypeBehind(object: object, name: State): object {
  const prototype = Object.getPrototypeOf(object) as object | null;
  if (prototype === null) return ServerResponse.prototype;
  return Object.hasOwn(object, name) ? prototype : prototypeBehind(prototype, name);
}

/**
 * The output of a response during one hold. Each call first goes to a stand-in, a Node response
 * without a socket, so it throws exactly what Node would throw. The real response meanwhile reports
 * the state that it will have once the calls have been sent.
 */
export class HeldOutput {
  readonly #response: ServerResponse;
  readonly #original: Record<Output, Method>;
  /** Set by the first call that Node accepts. */
  #surrogate: ServerResponse | undefined;
  readonly #queue: { readonly method: Method; readonly args: unknown[] }[] = [];
  readonly #undo: (() => void)[] = [];
  /** The calls that close the connection, if they were made after the end. */
  readonly #closes: (() => void)[] = [];
  /** A status that was assigned after the head. It is readable later, but is not sent. */
  readonly #lateStatus: Record<string, unknown> = {};
  readonly #shown: Shown = {};
  #bytes = 0;
  #needsDrain = false;

  constructor(response: ServerResponse, original: Record<Output, Method>) {
    this.#response = response;
    this.#original = original;
    this.#replace(response, SHOWN, this.#shown);
  }

  /** Queues a call, and returns or throws as the response's own method does. */
  add(output: Output, call: unknown[]): unknown {
    const response = this.#response;
    const args = output === "writeHead" ? applyHead(response, call) : call;
    const surrogate = this.#surrogate ?? surrogateFor(response);
    if (output === "write" && (surrogate.writableEnded || response.destroyed)) {
      this.#refuseWrite(args);
      return false;
    }
    const values = args.filter((value, at) => at === 0 || typeof value !== "function");
    (surrogate as unknown as Record<Output, Method>)[output](...values);
    if (this.#surrogate === undefined && !response.headersSent) this.#showHead(surrogate);
    this.#surrogate = surrogate;
    this.#enqueue(this.#original[output], args);
    if (output === "end") this.#showEnd(surrogate);
    if (output !== "write") return output === "flushHeaders" ? undefined : response;
    // Count only the body, so that an earlier `compression` fills up too. It takes over the drain
    // listeners, which would otherwise never be called.
    this.#bytes += Buffer.byteLength(values[0] as string, values[1] as BufferEncoding);
    this.#needsDrain = this.#bytes >= surrogate.writableHighWaterMark;
    return !this.#needsDrain;
  }

  /** Gives the response its own state back. */
  restore(): void {
    for (const undo of this.#undo.splice(0).reverse()) undo();
  }

  /** Makes the queued calls. */
  send(): void {
    const response = this.#response;
    let willDrain = false;
    for (const { method, args } of this.#queue.splice(0)) {
      if (method.apply(response, args) === false) willDrain = true;
    }
    Object.assign(response, this.#lateStatus);
    const isOpen = this.#surrogate?.writableEnded === false && !response.destroyed;
    if (this.#needsDrain && isOpen && !willDrain) process.nextTick(() => response.emit("drain"));
  }

  /** Fails the callbacks of the queued calls, after the error page so that they cannot alter it. */
  discard(error: unknown): void {
    const callbacks = this.#queue.splice(0).map(({ args }) => callbackOf(args));
    function fail(): void {
      for (const callback of callbacks) callback?.(error);
    }
    if (this.#response.destroyed) process.nextTick(fail);
    else this.#response.once("close", fail);
  }

  closeIfRequested(): void {
    for (const close of this.#closes) close();
  }

  #enqueue(method: Method, args: unknown[]): void {
    const isRepeatedFlush = args.length === 0 && this.#queue.at(-1)?.method === method;
    if (!isRepeatedFlush) this.#queue.push({ method, args });
  }

  #refuseWrite(args: unknown[]): void {
    const response = this.#response;
    if (this.#surrogate?.writableEnded !== true) {
      surrogateFor(response)
        .destroy()
        .write(...(args as [string]));
      return;
    }
    refuseLate("write", args, (error) => {
      // express-session accepts this write, so it must not end the process.
      if (response.listenerCount("error") > 0 && !response.destroyed) response.emit("error", error);
    });
  }

  #showHead(surrogate: ServerResponse): void {
    const response = this.#response;
    for (const name of HEADER_METHODS) this.#delegate(name, surrogate);
    // HTTP/1 derives `headersSent` from `_header`, which older middleware reads. HTTP/2 does the reverse.
    if (response instanceof ServerResponse)
      this.#replace(response, "_header", Reflect.get(surrogate, "_header"));
    if (!response.headersSent) this.#define("headersSent", () => true);
    this.#keepStatus("statusCode", surrogate);
    if (response instanceof ServerResponse) this.#keepStatus("statusMessage", surrogate);
    this.#define("writableLength", () => this.#bytes);
    this.#define(
      "writableNeedDrain",
      () => this.#needsDrain && !surrogate.writableEnded && !response.destroyed,
    );
    // `compression` adds this method, which has no effect before it has seen the writes.
    const { flush } = response as { flush?: Method };
    if (flush) this.#replace(response, "flush", this.#enqueue.bind(this, flush, []));
  }

  /** Makes the head go out with the status that it had, even if the handler assigns another. */
  #keepStatus(name: "statusCode" | "statusMessage", surrogate: ServerResponse): void {
    const response = this.#response;
    this.#replace(response, name, surrogate[name]);
    this.#undo.push(() => {
      if (response[name] !== surrogate[name]) this.#lateStatus[name] = response[name];
    });
  }

  #showEnd(surrogate: ServerResponse): void {
    const response = this.#response;
    // Node refuses writes once `finished` is set, and earlier middleware may still have some to make.
    const isWrapped = this.#original.write !== Reflect.get(ServerResponse.prototype, "write");
    if (!isWrapped) this.#replace(response, "finished", true);
    if (!response.writableEnded) this.#define("writableEnded", () => true);
    this.#define("writableFinished", () => false);
    this.#delegate("addTrailers", surrogate);
    // A real response would have reached the socket by now. Express closes it for an error after the
    // response, and `server.close()` closes it as idle.
    const { socket } = response;
    if (socket === null || !(response instanceof ServerResponse)) return;
    this.#delayClose(response, "destroy", () => socket.writable);
    this.#delayClose(socket, "end", () => socket.readable);
    this.#delayClose(socket, "destroy", ([error]) => error === undefined && socket.readable);
  }

  #delayClose(target: object, name: string, canWait: (args: unknown[]) => boolean): void {
    const method = Reflect.get(target, name) as Method;
    const closes = this.#closes;
    function value(...args: unknown[]): unknown {
      if (!canWait(args)) return method.apply(target, args);
      closes.push(() => method.apply(target, args));
      return target;
    }
    this.#replace(target, name, value);
  }

  #delegate(name: string, surrogate: ServerResponse): void {
    const method = Reflect.get(surrogate, name) as Method | undefined;
    this.#replace(this.#response, name, method?.bind(surrogate));
  }

  /** Replaces a method or a field. An assignment costs a fraction of defining and deleting. */
  #replace(target: object, name: PropertyKey, value: unknown): void {
    const members = target as Record<PropertyKey, unknown>;
    const previous = members[name];
    members[name] = value;
    this.#undo.push(() => (members[name] = previous));
  }

  /** Gives the response an accessor, which may hide one of its prototype. */
  #define(name: State, get: () => unknown): void {
    const response = this.#response;
    const own = Object.getOwnPropertyDescriptor(response, name);
    this.#shown[name] = get;
    Object.defineProperty(response, name, sharedGetter(name));
    // Node's response keeps the getter, because a deletion would slow every later property access.
    if (own !== undefined) this.#undo.push(() => Object.defineProperty(response, name, own));
    else if (!(response instanceof ServerResponse))
      this.#undo.push(() => Reflect.deleteProperty(response, name));
  }
}

export function callbackOf(args: readonly unknown[]): Callback | undefined {
  return args.find((value) => typeof value === "function") as Callback | undefined;
}

/** Passes Node's error for a chunk after the end to the call's callback and to `onError`. */
export function refuseLate(output: "write" | "end", args: unknown[], onError: Callback): void {
  const ended = createSurrogate("GET").end().on("error", onError);
  (ended as unknown as Record<Output, Method>)[output](...args);
}

function createSurrogate(method: string | undefined): ServerResponse {
  const request = { method, httpVersionMajor: 1, httpVersionMinor: 1 };
  // oxlint-disable-next-line typescript/no-unsafe-class-instance-assignment -- Node reads only these fields
  return new ServerResponse(request as IncomingMessage);
}

function surrogateFor(response: ServerResponse): ServerResponse {
  const surrogate = createSurrogate((response.req as IncomingMessage | undefined)?.method);
  if (response.headersSent) return surrogate.writeHead(200);
  surrogate.statusCode = response.statusCode;
  surrogate.strictContentLength = response.strictContentLength;
  // Reading the message of an HTTP/2 response emits a warning.
  if (response instanceof ServerResponse) surrogate.statusMessage = response.statusMessage;
  for (const name of FRAMING_HEADERS) {
    const value = response.getHeader(name);
    if (value !== undefined) surrogate.setHeader(name, value);
  }
  return surrogate;
}

/** Stores the status and headers of a `writeHead` call unsent, and returns its other arguments. */
export function applyHead(response: ServerResponse, args: unknown[]): unknown[] {
  const parser = { writeHead: (...rest: unknown[]): unknown[] => rest };
  onHeaders(parser as unknown as ServerResponse, () => undefined);
  return parser.writeHead.apply(response, args);
}
