import { readFile } from "node:fs/promises";
import type { IncomingMessage, OutgoingHttpHeaders, RequestListener } from "node:http";

import { z } from "zod";

import { decodeText } from "../base/text.ts";
import {
  BODY_BYTES_MAX,
  endWithoutReading,
  isChunked,
  isDeclaredTooLarge,
  readBody,
} from "../transport/http-body.ts";
import { isPreflight, preflightHeaders } from "./cors.ts";
import type { Decider, Decision } from "./decider.ts";
import {
  credentialHeaders,
  describeForwarded,
  describeOriginalRequest,
  nginxHeaders,
} from "./forward-auth.ts";
import { identityHeaders } from "./identity.ts";
import { renderOpenApi } from "./openapi-page.ts";
import { credentialsOf } from "./strip-token.ts";

/* The edge's HTTP API, which `server/edge/openapi.yaml` specifies. */

interface Reply {
  readonly status: number;
  readonly headers?: OutgoingHttpHeaders;
  /** A string is sent as it is, and an object is sent as JSON. */
  readonly body?: string | object;
}

interface ApiContext {
  readonly decider: Decider;
  readonly publicKeys: () => Promise<readonly object[]>;
}

/** A route's HTTP method, or undefined for any method, and its handler. */
type Route = readonly [
  string | undefined,
  (request: IncomingMessage, rule: string, body: Buffer) => Reply | Promise<Reply>,
];

const OPENAPI_URL = new URL("../../edge/openapi.yaml", import.meta.url);
/** The maximum size of a validate request, whose longest fields are a token and a signed session. */
const JSON_BYTES_MAX = 16_384;

const NO_BODY = Buffer.alloc(0);

/** Most languages encode a header that a request lacks as null. */
const optionalText = z
  .string()
  .nullish()
  .transform((value) => value ?? undefined);

const validateRequestSchema = z.strictObject({
  token: z.string(),
  ip_address: optionalText,
  user_agent: optionalText,
  signed_session: optionalText,
});

export function createHttpApi(context: ApiContext): RequestListener {
  const routes = new Map(Object.entries(routesOf(context)));

  async function dispatch(request: IncomingMessage): Promise<Reply> {
    const [path = ""] = (request.url ?? "").split("?", 1);
    const [, route = path, rule = ""] = /^(\/v1\/[a-z]+\/)(.*)$/.exec(path) ?? [];
    const body = await bodyOf(request, route);
    if (body === undefined)
      return badRequest(413, `The request body must be at most ${BODY_BYTES_MAX} bytes`);
    const [method = request.method, reply] = routes.get(route) ?? [];
    if (reply === undefined)
      return badRequest(404, "Unknown path. GET /docs lists the edge's endpoints.");
    if (method === request.method) return await reply(request, rule, body);
    return (
      preflightReply(context.decider, request, route) ?? {
        ...badRequest(405, `Use the method ${String(method)} for this path`),
        headers: { allow: method },
      }
    );
  }

  return (request, response) => {
    dispatch(request)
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
        if (isUnread) endWithoutReading(response, text);
        else response.end(text);
      })
      // The client disconnected while it was sending the body.
      .catch(() => response.destroy());
  };
}

function routesOf({ decider, publicKeys }: ApiContext): Record<string, Route> {
  async function decideForEndpoint(
    { method = "", headers }: IncomingMessage,
    rule: string,
    action: "show" | "logout",
  ): Promise<Decision> {
    const forwarded = describeForwarded(headers, decider.settings.proxy);
    return await decider.decide({ rule, method, action, ...forwarded });
  }

  return {
    "/v1/auth/": [undefined, async (request, rule) => await authorize(decider, request, rule)],
    "/v1/me/": [
      "GET",
      async (request, rule) => asJson(await decideForEndpoint(request, rule, "show")),
    ],
    "/v1/logout/": [
      "POST",
      async (request, rule) => {
        const decision = await decideForEndpoint(request, rule, "logout");
        return replyOf(decision, { status: 204, headers: decision.corsHeaders });
      },
    ],
    "/v1/validate/": ["POST", async (_, rule, body) => await validate(decider, body, rule)],
    "/.well-known/jwks.json": [
      "GET",
      async () => ({ status: 200, body: { keys: await publicKeys() } }),
    ],
    "/healthz": [undefined, () => ({ status: 200 })],
    "/openapi.yaml": [
      "GET",
      async () => page("application/yaml", await readFile(OPENAPI_URL, "utf8")),
    ],
    "/docs": [
      "GET",
      async () => page("text/html", renderOpenApi(await readFile(OPENAPI_URL, "utf8"))),
    ],
  };
}

/** Answers a preflight for an endpoint that pages call. Returns undefined for other requests. */
function preflightReply(
  { settings: { corsOrigins, proxy } }: Decider,
  { method = "", headers }: IncomingMessage,
  route: string,
): Reply | undefined {
  const { header } = describeForwarded(headers, proxy);
  return ["/v1/me/", "/v1/logout/"].includes(route) && isPreflight(corsOrigins, method, header)
    ? { status: 204, headers: preflightHeaders(corsOrigins, header) }
    : undefined;
}

/** Answers a forward-auth request. Its query names the optional responses that the proxy handles. */
async function authorize(decider: Decider, request: IncomingMessage, rule: string): Promise<Reply> {
  const original = describeOriginalRequest(request.headers, decider.settings.proxy);
  // Traefik routes `GET x:http://host/payment` as `/`, but forwards everything after `x:` to the
  // service.
  if (original.target?.startsWith("/") === false)
    return badRequest(400, "X-Forwarded-Uri must begin with /");
  // Node builds `headersDistinct` on first use, which a request with only a cookie can skip.
  const authorizations =
    "authorization" in request.headers ? request.headersDistinct["authorization"] : undefined;
  const decision = await decider.decide({ rule, action: "pass", authorizations, ...original });
  const { identity, assertion, loginUrl } = decision;
  // Envoy appends the client's own path and query to `path=`.
  const flags = request.url?.split("?", 2)[1]?.split("path=", 1)[0]?.split("&") ?? [];
  const credentials =
    decision.credentials ??
    (flags.includes("credentials") ? credentialsOf(original.header) : undefined);
  const reply = replyOf(decision, {
    status: 200,
    headers: {
      ...identityHeaders(identity, assertion),
      ...(credentials && credentialHeaders(credentials)),
    },
  });
  const headers = { ...reply.headers, ...nginxHeaders(decision) };
  return loginUrl !== undefined && flags.includes("redirect")
    ? { status: 302, headers: { ...headers, location: loginUrl } }
    : { ...reply, headers };
}

async function validate(decider: Decider, body: Buffer, rule: string): Promise<Reply> {
  const { data } = validateRequestSchema.safeParse(parseJson(body));
  if (data === undefined) {
    return badRequest(
      400,
      `The request body must be a JSON object of at most ${JSON_BYTES_MAX} bytes (received ${body.length}), ` +
        'with the string "token", optionally the strings "ip_address", "user_agent" and "signed_session", and no other keys',
    );
  }
  const headers = new Map([
    ["authorization", `Bearer ${data.token}`],
    ["user-agent", data.user_agent],
    ["coatcheck-signed-session", data.signed_session],
  ]);
  const forwarded = { header: headers.get.bind(headers), ipAddress: data.ip_address ?? "" };
  return asJson(await decider.decide({ ...forwarded, rule, method: "GET", action: "pass" }));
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
    return body.length > JSON_BYTES_MAX ? undefined : JSON.parse(decodeText(body, "the body"));
  } catch {
    return undefined;
  }
}

function asJson(decision: Decision): Reply {
  const { identity: session = null, assertion, corsHeaders } = decision;
  return replyOf(decision, { status: 200, headers: corsHeaders, body: { session, assertion } });
}

function replyOf({ refusal, cookies, corsHeaders }: Decision, successReply: Reply): Reply {
  const reply =
    refusal === undefined
      ? successReply
      : { status: refusal.status, headers: { ...refusal.headers, ...corsHeaders }, body: refusal };
  return cookies.length === 0
    ? reply
    : { ...reply, headers: { ...reply.headers, "set-cookie": [...cookies] } };
}

function page(type: string, body: string): Reply {
  return { status: 200, headers: { "content-type": `${type}; charset=utf-8` }, body };
}

function badRequest(status: number, message: string): Reply {
  return { status, body: { code: "bad-request", message } };
}
