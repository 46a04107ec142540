import { fileURLToPath } from "node:url";

import { type handleUnaryCall, Server, status } from "@grpc/grpc-js";
import { loadSync, type ServiceDefinition } from "@grpc/proto-loader";

import type { Decider, Decision } from "./decider.js";
import { identityHeaders } from "./identity.js";

/*
 * The gRPC service for Envoy's `ext_authz` filter. `server/edge/proto` defines the fields it uses.
 */

type Texts = Readonly<Partial<Record<string, string>>>;

interface CheckRequest {
  readonly attributes?: {
    readonly source?: {
      readonly address?: { readonly socketAddress?: { readonly address?: string } };
    };
    readonly request?: {
      readonly http?: {
        readonly method?: string;
        readonly host?: string;
        readonly headers?: Texts;
      };
    };
    readonly contextExtensions?: Texts;
  };
}

type AppendAction = "APPEND_IF_EXISTS_OR_ADD" | "ADD_IF_ABSENT" | "OVERWRITE_IF_EXISTS_OR_ADD";

const CODES = {
  401: status.UNAUTHENTICATED,
  403: status.PERMISSION_DENIED,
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
  const check: handleUnaryCall<CheckRequest, object> = ({ request: { attributes } }, done) => {
    const { method = "", host, headers = {} } = attributes?.request?.http ?? {};
    decider
      .decide({
        action: "pass",
        rule: attributes?.contextExtensions?.["rule"] ?? "",
        method,
        ipAddress: attributes?.source?.address?.socketAddress?.address,
        header: (name) => (name === "host" ? host : headers[name]),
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

function toResponse(decision: Decision, sent: Texts): object {
  const { refusal, identity, assertion, cookies, cacheHeaders } = decision;
  const forUser = cookies.map((cookie) =>
    option(["set-cookie", cookie], "APPEND_IF_EXISTS_OR_ADD"),
  );
  if (refusal !== undefined) {
    const headers = Object.entries({ ...refusal.headers, "content-type": "application/json" });
    return {
      status: { code: CODES[refusal.status] },
      deniedResponse: {
        status: { code: refusal.status },
        headers: [...headers.map((header) => option(header)), ...forUser],
        body: JSON.stringify(refusal),
      },
    };
  }
  if (cookies.length > 0) forUser.push(...cacheHeaders.map((header) => option(header)));
  else if (identity !== undefined)
    forUser.push(option(["cache-control", "no-store"], "ADD_IF_ABSENT"));
  const injected = identityHeaders(identity, assertion);
  const named = new Set([
    ...Object.keys(injected),
    ...Object.keys(sent).filter((name) => IDENTITY_HEADER.test(name)),
  ]);
  return {
    status: { code: status.OK },
    okResponse: {
      headers: Object.entries(injected)
        .filter(([, value]) => value !== "")
        .map((header) => option(header)),
      // Envoy removes headers after it sets them, so this list must not include the ones set above.
      headersToRemove: [...named].filter((name) => (injected[name] ?? "") === ""),
      responseHeadersToAdd: forUser,
    },
  };
}

function option(
  [key, value]: readonly [string, string],
  appendAction: AppendAction = "OVERWRITE_IF_EXISTS_OR_ADD",
): object {
  return { header: { key, value }, appendAction };
}
