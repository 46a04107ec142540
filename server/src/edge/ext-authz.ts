import { fileURLToPath } from "node:url";

import { type handleUnaryCall, Server, status } from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";

import type { Decider, Decision } from "./decider.ts";
import { identityHeaders } from "./identity.ts";
import { clientAddress } from "./proxy-request.ts";

/*
 * The gRPC service for Envoy's `ext_authz` filter. `server/edge/proto` defines the fields it uses.
 */

type StringMap = Readonly<Partial<Record<string, string>>>;

interface HttpRequest {
  readonly method?: string;
  readonly host?: string;
  readonly path?: string;
  readonly headers?: StringMap;
  readonly headerMap?: {
    readonly headers?: readonly { readonly key: string; readonly rawValue?: Buffer }[];
  };
}

interface CheckRequest {
  readonly attributes?: {
    readonly source?: {
      readonly address?: { readonly socketAddress?: { readonly address?: string } };
    };
    readonly request?: { readonly http?: HttpRequest };
    readonly contextExtensions?: StringMap;
  };
}

type AppendAction = "APPEND_IF_EXISTS_OR_ADD" | "ADD_IF_ABSENT" | "OVERWRITE_IF_EXISTS_OR_ADD";

const CODES = {
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
  409: status.ABORTED,
  503: status.UNAVAILABLE,
};

/**
 * Matches an identity header with any separator, because CGI and WSGI treat other characters as a
 * dash.
 */
const IDENTITY_HEADER = /^x[^a-z\d]session[^a-z\d]/i;

const LIMITS = {
  // Envoy accepts 60 KiB of headers by default.
  "grpc.max_receive_message_length": 256 * 1_024,
  "grpc.max_concurrent_streams": 1_024,
  "grpc.enable_channelz": 0,
};

/** Creates the ext_authz server without binding it to an address. */
export function createExtAuthzServer(decider: Decider): Server {
  const includeDirs = [fileURLToPath(new URL("../../edge/proto", import.meta.url))];
  const contract = loadSync("envoy/service/auth/v3/external_auth.proto", { includeDirs });
  const check: handleUnaryCall<CheckRequest, object> = ({ request, metadata }, done) => {
    const { attributes } = request;
    const http = attributes?.request?.http ?? {};
    const headers = headersOf(http);
    // The source is the TCP peer, which may be a load balancer. Envoy can name the client that it
    // trusts in the call's metadata, which a client cannot influence.
    const peerAddress =
      metadata.get("x-coatcheck-client-address").at(-1)?.toString() ??
      attributes?.source?.address?.socketAddress?.address;
    decider
      .decide({
        action: "pass",
        rule: attributes?.contextExtensions?.["rule"] ?? "",
        method: http.method ?? "",
        target: http.path,
        ipAddress: clientAddress(
          decider.settings.proxy.addressHeader,
          (name) => headers[name],
          peerAddress,
        ),
        header: (name) => (name === "host" ? http.host : headers[name]),
      })
      .then((decision) => {
        done(null, toResponse(decision, headers));
      })
      .catch(() => {
        done({ code: status.UNAVAILABLE });
      });
  };
  const server = new Server(LIMITS);
  server.addService(contract["envoy.service.auth.v3.Authorization"] as ServiceDefinition, {
    check,
  });
  return server;
}

/**
 * Returns the request's headers. Only with `encode_raw_headers` does Envoy keep several `Cookie`
 * headers apart. Otherwise it has already joined them with commas.
 */
function headersOf({ headers = {}, headerMap }: HttpRequest): StringMap {
  if (headerMap?.headers === undefined) return headers;
  const joined = new Map<string, string>();
  for (const { key, rawValue = "" } of headerMap.headers) {
    const before = joined.get(key)?.concat(key === "cookie" ? "; " : ",") ?? "";
    joined.set(key, before + rawValue.toString());
  }
  return Object.fromEntries(joined);
}

function toResponse(decision: Decision, requestHeaders: StringMap): object {
  const { refusal, identity, assertion, cookies, cacheHeaders, loginUrl } = decision;
  const responseHeaders = cookies.map((cookie) =>
    headerOption(["set-cookie", cookie], "APPEND_IF_EXISTS_OR_ADD"),
  );
  if (refusal !== undefined) {
    const headers = Object.entries({
      ...refusal.headers,
      ...decision.corsHeaders,
      ...(loginUrl !== undefined && { location: loginUrl }),
      "content-type": "application/json",
    });
    return {
      status: { code: CODES[refusal.status] },
      deniedResponse: {
        status: { code: loginUrl === undefined ? refusal.status : 302 },
        headers: [...headers.map((header) => headerOption(header)), ...responseHeaders],
        body: JSON.stringify(refusal),
      },
    };
  }
  if (cookies.length > 0)
    responseHeaders.push(...cacheHeaders.map((header) => headerOption(header)));
  else if (identity !== undefined)
    responseHeaders.push(headerOption(["cache-control", "no-store"], "ADD_IF_ABSENT"));
  const stripped = Object.entries(decision.credentials ?? {}).filter(
    ([name, value]) => value !== (requestHeaders[name] ?? ""),
  );
  const injected = { ...identityHeaders(identity, assertion), ...Object.fromEntries(stripped) };
  const managedHeaders = new Set([
    ...Object.keys(injected),
    ...Object.keys(requestHeaders).filter((name) => IDENTITY_HEADER.test(name)),
  ]);
  return {
    status: { code: status.OK },
    okResponse: {
      headers: Object.entries(injected)
        .filter(([, value]) => value !== "")
        .map((header) => headerOption(header)),
      // Envoy removes headers after it sets them, so this list must not include the ones set above.
      headersToRemove: [...managedHeaders].filter((name) => (injected[name] ?? "") === ""),
      responseHeadersToAdd: responseHeaders,
    },
  };
}

function headerOption(
  [key, value]: readonly [string, string],
  appendAction: AppendAction = "OVERWRITE_IF_EXISTS_OR_ADD",
): object {
  return { header: { key, value }, appendAction };
}
