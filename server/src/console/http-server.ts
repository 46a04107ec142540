import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";

import { endWithoutReading, isChunked, readBody } from "../transport/http-body.ts";
import { HttpListener } from "../transport/http-listener.ts";
import { type Access, hasLoopbackHost, isSameOrigin } from "./access.ts";
import { type Asset, CONTENT_SECURITY_POLICY } from "./assets.ts";
import { ConsoleError } from "./failure.ts";
import type { Failure } from "./page/api.ts";

const BODY_BYTES_MAX = 16 * 1024;
const CONNECTIONS_MAX = 64;
const OPERATIONS_MAX = 32;
const REQUEST_TIMEOUT_MS = 10_000;
const IDLE_TIMEOUT_MS = 60_000;

const HEADERS = {
  "content-security-policy": CONTENT_SECURITY_POLICY,
  "cache-control": "no-store",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
  "x-frame-options": "DENY",
};

const STATUSES: Readonly<Record<Failure["kind"], number>> = {
  invalid: 400,
  locked: 401,
  denied: 403,
  "not-found": 404,
  failed: 500,
  disconnected: 503,
  unavailable: 503,
};

/** A session or recovery token that an application put into a name or a note. */
const TOKEN = /ccr?1_[0-9A-Za-z]{40,}|ccd1_[\w-]{40,}/g;

interface ConsoleContext {
  readonly assets: ReadonlyMap<string, Asset>;
  readonly access: Access;
  readonly runOperation: (name: string, body: unknown) => Promise<unknown>;
}

/** Creates a listener that bounds its connections and the time to send a request. */
export function createListener(): HttpListener {
  const listener = new HttpListener({
    limits: {
      headersTimeout: REQUEST_TIMEOUT_MS,
      requestTimeout: REQUEST_TIMEOUT_MS,
      connectionsCheckingInterval: 1000,
    },
  });
  listener.server.setTimeout(IDLE_TIMEOUT_MS).maxConnections = CONNECTIONS_MAX;
  return listener;
}

export function createRequestHandler(context: ConsoleContext): RequestListener {
  let inFlight = 0;

  async function dispatch(request: IncomingMessage): Promise<Asset> {
    const { method, url = "" } = request;
    if (!hasLoopbackHost(request)) {
      throw new ConsoleError("denied", "Open the console as 127.0.0.1 or localhost");
    }
    const asset = context.assets.get(url);
    if (asset !== undefined && (method === "GET" || method === "HEAD")) return asset;
    if (method !== "POST" || !url.startsWith("/api/")) {
      throw new ConsoleError("not-found", "No such page");
    }
    if (!isSameOrigin(request)) {
      throw new ConsoleError("denied", "The console accepts requests only from its own page");
    }
    if (url === "/api/open") return json({ key: context.access.exchange(request) });
    context.access.require(request);
    if (inFlight >= OPERATIONS_MAX) {
      throw new ConsoleError("disconnected", "The console has too many requests in flight");
    }
    inFlight += 1;
    try {
      return json(await context.runOperation(url.slice("/api/".length), await readJson(request)));
    } finally {
      inFlight -= 1;
    }
  }

  return (request, response) => {
    dispatch(request).then(
      (asset) => {
        writeHead(response, 200, asset).end(asset.body);
      },
      (error: unknown) => {
        const { failure } =
          error instanceof ConsoleError
            ? error
            : new ConsoleError("failed", "The console hit an unexpected error", true);
        const asset = json(failure);
        if (!request.complete) response.setHeader("connection", "close");
        writeHead(response, STATUSES[failure.kind], asset);
        if (request.complete) response.end(asset.body);
        else endWithoutReading(response, asset.body);
      },
    );
  };
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  if (isChunked(request) || Number(request.headers["content-length"]) > BODY_BYTES_MAX) {
    throw new ConsoleError("invalid", `A request must declare at most ${BODY_BYTES_MAX} bytes`);
  }
  try {
    return JSON.parse(String(await readBody(request)));
  } catch {
    throw new ConsoleError("invalid", "The request is not JSON");
  }
}

function json(value: unknown): Asset {
  return { type: "application/json", body: JSON.stringify(value).replace(TOKEN, "[redacted]") };
}

function writeHead(response: ServerResponse, status: number, asset: Asset): ServerResponse {
  return response.writeHead(status, {
    ...HEADERS,
    "content-type": `${asset.type}; charset=utf-8`,
    "content-length": Buffer.byteLength(asset.body),
  });
}
