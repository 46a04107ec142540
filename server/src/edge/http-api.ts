import { readFile } from "node:fs/promises";
import type { IncomingMessage, OutgoingHttpHeaders, RequestListener } from "node:http";

import { z } from "zod";

import {
  BODY_BYTES_MAX,
  endUnread,
  isChunked,
  isDeclaredTooLarge,
  readBody,
} from "../base/http-body.js";
import { decodeText } from "../base/text.js";
import type { Decider, Decision, ProxyRequest } from "./decider.js";
import { identityHeaders } from "./identity.js";
import { renderOpenApi } from "./openapi-page.js";

/* The edge's HTTP API, which `server/edge/openapi.yaml` specifies. */

interface Reply {
  readonly status: number;
  readonly headers?: OutgoingHttpHeaders;
  /** A string is sent as it is, and an object is sent as JSON. */
  readonly body?: string | object;
}

interface ApiParts {
  readonly decider: Decider;
  readonly publicKeys: () => Promise<readonly object[]>;
}

/** A route's HTTP method, or undefined for any method, and its handler. */
type Route = readonly [
  string | undefined,
  (request: IncomingMessage, rule: string, body: Buffer) => Reply | Promise<Reply>,
];

const CONTRACT = new URL("../../edge/openapi.yaml", import.meta.url);
/** The maximum size of a validate request, which holds a token, an IP address and a user agent. */
const JSON_BYTES_MAX = 16_384;

const NO_BODY = Buffer.alloc(0);

const presented = z.strictObject({
  token: z.string(),
  ip_address: z.string().optional(),
  user_agent: z.string().optional(),
});

/** Creates the request listener for the edge's HTTP server. */
export function createHttpApi(parts: ApiParts): RequestListener {
  const routes = new Map(Object.entries(routesOf(parts)));

  async function answer(request: IncomingMessage): Promise<Reply> {
    const [path = ""] = (request.url ?? "").split("?", 1);
    const [, start = path, rule = ""] = /^(\/v1\/[a-z]+\/)(.*)$/.exec(path) ?? [];
    const body = await bodyOf(request, start);
    if (body === undefined)
      return mistake(413, `The request body must be at most ${BODY_BYTES_MAX} bytes`);
    const [method = request.method, reply] = routes.get(start) ?? [];
    if (reply === undefined)
      return mistake(404, "Unknown path. GET /docs lists the edge's endpoints.");
    if (method !== request.method)
      return {
        ...mistake(405, `Use the method ${String(method)} for this path`),
        headers: { allow: method },
      };
    return await reply(request, rule, body);
  }

  return (request, response) => {
    answer(request)
      .then(({ status, headers, body = "" }) => {
        const text = typeof body === "string" ? body : JSON.stringify(body);
        const isUnread = !request.complete && (isChunked(request) || isDeclaredTooLarge(request));
        response.writeHead(status, {
          "cache-control": "no-store",
          ...(typeof body !== "string" && { "content-type": "application/json" }),
          ...(status !== 204 && { "content-length": Buffer.byteLength(text) }),
          ...(isUnread && { connection: "close" }),
          ...headers,
        });
        if (isUnread) endUnread(response, text);
        else response.end(text);
      })
      // The client disconnected while it was sending the body.
      .catch(() => response.destroy());
  };
}

function routesOf({ decider, publicKeys }: ApiParts): Record<string, Route> {
  return {
    "/v1/auth/": [
      undefined,
      async (request, rule) => {
        // Traefik routes `GET x:http://host/payment` as `/`, but forwards everything after `x:` to
        // the service.
        if (request.headers["x-forwarded-uri"]?.toString().startsWith("/") === false)
          return mistake(400, "X-Forwarded-Uri must begin with /");
        const method = request.headers["x-forwarded-method"]?.toString() ?? "";
        return forProxy(
          await decider.decide({ rule, method, action: "pass", ...forwarded(request) }),
        );
      },
    ],
    "/v1/me/": [
      "GET",
      async (request, rule) =>
        asJson(
          await decider.decide({ ...forwarded(request), rule, method: "GET", action: "show" }),
        ),
    ],
    "/v1/logout/": [
      "POST",
      async (request, rule) =>
        replyOf(
          await decider.decide({ ...forwarded(request), rule, method: "POST", action: "logout" }),
          { status: 204 },
        ),
    ],
    "/v1/validate/": ["POST", async (_, rule, body) => await validate(decider, body, rule)],
    "/.well-known/jwks.json": [
      "GET",
      async () => ({ status: 200, body: { keys: await publicKeys() } }),
    ],
    "/healthz": [undefined, () => ({ status: 200 })],
    "/openapi.yaml": [
      "GET",
      async () => page("application/yaml", await readFile(CONTRACT, "utf8")),
    ],
    "/docs": [
      "GET",
      async () => page("text/html", renderOpenApi(await readFile(CONTRACT, "utf8"))),
    ],
  };
}

/** Reconstructs the client's request from the headers that the proxy forwarded. */
function forwarded({ headers }: IncomingMessage): Pick<ProxyRequest, "header" | "ipAddress"> {
  return {
    // The last address is the one that the proxy saw. The client can forge the earlier ones.
    ipAddress: headers["x-forwarded-for"]?.toString().split(",").at(-1)?.trim(),
    header(name) {
      if (name === "host") return (headers["x-forwarded-host"] ?? headers.host)?.toString();
      // A proxy drops `Upgrade` but forwards the other headers of a WebSocket handshake.
      if (name === "upgrade") return "sec-websocket-version" in headers ? "websocket" : undefined;
      return headers[name]?.toString();
    },
  };
}

async function validate(decider: Decider, body: Buffer, rule: string): Promise<Reply> {
  const { data } = presented.safeParse(parseJson(body));
  if (data === undefined) {
    return mistake(
      400,
      `The request body must be a JSON object of at most ${JSON_BYTES_MAX} bytes (received ${body.length}), ` +
        'with the string "token", optionally the strings "ip_address" and "user_agent", and no other keys',
    );
  }
  const headers = new Map([
    ["authorization", `Bearer ${data.token}`],
    ["user-agent", data.user_agent],
  ]);
  const described = { header: headers.get.bind(headers), ipAddress: data.ip_address };
  return asJson(await decider.decide({ ...described, rule, method: "GET", action: "pass" }));
}

/**
 * Reads the body if the route uses it or its length is unknown. Returns undefined if it is too
 * large.
 */
async function bodyOf(request: IncomingMessage, route: string): Promise<Buffer | undefined> {
  if (isForwardAuth(request, route)) return NO_BODY;
  if (isDeclaredTooLarge(request)) return undefined;
  return route === "/v1/validate/" || isChunked(request) ? await readBody(request) : NO_BODY;
}

/**
 * True for a proxy's check of another request. It may repeat the Content-Length of that request
 * without sending the body, as nginx does by default, so a large upload must still get a decision.
 */
function isForwardAuth({ method, headers }: IncomingMessage, route: string): boolean {
  if (route !== "/v1/auth/") return false;
  const isForwarded = Object.keys(headers).some((name) => name.startsWith("x-forwarded-"));
  return isForwarded || method === "GET" || method === "HEAD";
}

/** Returns undefined if the body is too long or is not JSON. */
function parseJson(body: Buffer): unknown {
  try {
    return body.length > JSON_BYTES_MAX ? undefined : JSON.parse(decodeText(body));
  } catch {
    return undefined;
  }
}

/**
 * Builds a forward-auth response. The refusal and each cookie also get their own header, because
 * nginx's auth_request ignores the body and reads only one header of each name.
 */
function forProxy(decision: Decision): Reply {
  const { identity, assertion, cookies, refusal } = decision;
  const reply = replyOf(decision, { status: 200, headers: identityHeaders(identity, assertion) });
  const headers = { ...reply.headers };
  for (const [index, cookie] of cookies.entries())
    headers[`x-coatcheck-cookie-${index + 1}`] = cookie;
  if (refusal !== undefined) headers["x-coatcheck-refusal"] = asciiJson(refusal);
  return { ...reply, headers };
}

function asciiJson(value: object): string {
  return JSON.stringify(value).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function asJson(decision: Decision): Reply {
  const { identity: session = null, assertion } = decision;
  return replyOf(decision, { status: 200, body: { session, assertion } });
}

function replyOf({ refusal, cookies }: Decision, passed: Reply): Reply {
  const reply =
    refusal === undefined
      ? passed
      : { status: refusal.status, headers: refusal.headers, body: refusal };
  return cookies.length === 0
    ? reply
    : { ...reply, headers: { ...reply.headers, "set-cookie": [...cookies] } };
}

function page(type: string, body: string): Reply {
  return { status: 200, headers: { "content-type": `${type}; charset=utf-8` }, body };
}

function mistake(status: number, message: string): Reply {
  return { status, body: { code: "bad-request", message } };
}
