import { RelayedBody } from "./fetch-body.ts";
import { hasHeader, headerOf, isHeaderRecord, withHeadersOf } from "./header-record.ts";
import { EVENT_STREAM } from "./node-streams.ts";
import type { Visit } from "./session-gate.ts";

/** The key under which Node's web streams have the promise of their end, for `stream.finished`. */
const CLOSED = Symbol.for("nodejs.webstream.isClosedPromise");

/** Deno's streams have `CLOSED` too, but its server sends a string or a file without ending one. */
const IS_DENO = "deno" in process.versions;

type Body = ReadableStream<Uint8Array> & { readonly [CLOSED]?: { promise?: Promise<void> } };

/** The status, body and headers that a response of `@hono/node-server` has stored. */
type Stored = readonly [number, Response["body"], unknown];

interface Delivery {
  readonly incoming: {
    readonly native: Request;
    /** Returns the body to send instead of a stream of server-sent events. */
    followEvents(visit: Visit, body: Body): Body;
  };
  readonly visit: Visit;
  /** Is called when the body is complete, has failed or is no longer wanted. */
  readonly onEnd: (() => void) | undefined;
}

/** The headers that Hono's class gives a string that has none. */
const TEXT_HEADERS = { "content-type": "text/plain; charset=UTF-8" };

let storedKey: symbol | undefined;

/** The original responses that a request or a copy retains, by their bodies. */
const originals = new WeakMap<Request | Response, WeakMap<Body, Response>>();

/**
 * Returns a copy of a response with the visit's headers. The original's may be immutable, or shared
 * with other requests. The copy has the same body, so a server frames it as it would the original.
 */
export function copyResponse(response: Response, { incoming, visit, onEnd }: Delivery): Response {
  const request = incoming.native;
  const stored = storedArguments(response);
  const source = stored === undefined ? response.body : stored[1];
  const isEvents = typeof source?.getReader === "function" && isEventStream(response, stored);
  // Hono's class cannot return this once the body is locked.
  if (isEvents) Reflect.get(response, "statusText");
  const body = watch(isEvents ? incoming.followEvents(visit, source) : source, onEnd);
  const given = stored && (stored[2] ?? (typeof body === "string" ? TEXT_HEADERS : undefined));
  const isPlain = isHeaderRecord(given) && hasHeader(given, "content-type");
  const record = isPlain ? withHeadersOf(visit, given) : undefined;
  const init = new CopiedInit(response, record ?? new Headers(response.headers));
  // Hono frames each of these differently: the built-in class, its own, and its own once `body` is read.
  const builtIn = Object.getPrototypeOf(Response) as typeof Response;
  const copy = new (response.constructor === builtIn ? builtIn : Response)(body, init);
  // Deno would lose the length of a body that is read here.
  if (stored === undefined && !IS_DENO) Reflect.get(copy, "body");
  if (record === undefined) visit.writeHeaders(copy.headers);
  if (typeof body?.getReader === "function") {
    retain(copy, body, response);
    // An outer middleware may move the body on to a response of its own.
    retain(request, body, response);
  }
  return copy;
}

/** Reading `headers` would make Hono's class convert a stored record. */
function isEventStream(response: Response, stored: Stored | undefined): boolean {
  const given = stored?.[2];
  const name = "content-type";
  const type = isHeaderRecord(given) ? headerOf(given, name) : response.headers.get(name);
  return EVENT_STREAM.test(String(type));
}

/**
 * Node cancels the unread body of a result of `fetch` or `clone` when it collects that response. So
 * the response must live while its body can still be sent. The body alone must not retain it: an
 * upstream connection refers to its body, and would stay open if that is never sent.
 */
function retain(owner: Request | Response, body: Body, original: Response): void {
  const byBody = originals.get(owner) ?? new WeakMap<Body, Response>();
  // With nested adapters, the first response is the one that Node watches.
  if (!byBody.has(body)) originals.set(owner, byBody.set(body, original));
}

/**
 * `@hono/node-server` replaces `Response` with a class that stores its arguments, and sends a string
 * without creating a stream. Reading `body` or `statusText` would undo that. The class has no public
 * way to read the arguments, so a version that stores them differently is only slower.
 */
function storedArguments(response: Response): Stored | undefined {
  if (storedKey === undefined || !(storedKey in response)) {
    const keys = Object.getOwnPropertySymbols(response);
    storedKey = keys.find(({ description }) => description === "cache") ?? storedKey;
  }
  const found = storedKey && (response as unknown as Record<symbol, unknown>)[storedKey];
  const isKnown = Array.isArray(found) && found.length === 3 && found[0] === response.status;
  if (!isKnown) return undefined;
  // Version 1.19 ignores a stored Blob's type. `watch` would lock the stream of another runtime.
  const body = found[1] as Partial<Body & Blob> | null;
  const isUnusable = body?.getReader ? IS_DENO || !(CLOSED in body) : Boolean(body?.type);
  return isUnusable ? undefined : (found as unknown as Stored);
}

class CopiedInit implements ResponseInit {
  readonly status: number;
  readonly headers: Headers;
  readonly #original: Response;

  constructor(original: Response, headers: object) {
    this.status = original.status;
    this.headers = headers as Headers;
    this.#original = original;
  }

  get statusText(): string {
    return this.#original.statusText;
  }
}

/** Calls `onEnd` at the end of a body. Only the streams of other runtimes need a second stream. */
function watch(body: Body | null, onEnd?: () => void): Body | null {
  if (onEnd === undefined) return body;
  if (typeof body?.getReader !== "function") {
    onEnd();
    return body;
  }
  if (!IS_DENO && body[CLOSED]?.promise?.then(onEnd, onEnd) !== undefined) return body;
  const { reader, stream } = new RelayedBody(body);
  reader.closed.then(onEnd, onEnd);
  return stream;
}
