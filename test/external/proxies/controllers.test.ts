// The manual's recipes for ingress-nginx and Istio. The controllers do not run here: nginx and Envoy
// get the settings that the controllers generate from those recipes.

import { readFileSync } from "node:fs";

import { describe, expect, it } from "vitest";
import { parse } from "yaml";

import { ROOT } from "../../kit/process/child.ts";
import { send } from "./backend.ts";
import { deploy, type Deployment } from "./deployment.ts";

const MANUAL = readFileSync(`${ROOT}docs/operations/edge-proxy.md`, "utf8");
const OPTIONS = { strip_token: true, login: { url: "/login" } };
const FORGED_HEADERS = {
  ...{ "x-forwarded-method": "GET", "x-original-method": "GET", "x-session-actor": "forged" },
  ...{ "x-forwarded-host": "evil.example", "x-original-url": "https://evil.example/" },
  ...{ "x-real-ip": "192.0.2.1", "x-envoy-external-address": "192.0.2.1" },
  ...{ "x-forwarded-uri": "/forged", "x-envoy-internal": "true" },
};

/** Parses the manual's YAML block that starts with this comment. */
function recipe(comment: string): unknown {
  return parse(MANUAL.slice(MANUAL.indexOf(`# ${comment}\n`)).split("```")[0] ?? "");
}

function ingressNginx(): string {
  const { metadata } = recipe("Ingress") as { metadata: { annotations: Record<string, string> } };
  const [url = "", copied = ""] = ["auth-url", "auth-response-headers"].map(
    (key) => metadata.annotations[`nginx.ingress.kubernetes.io/${key}`],
  );
  const copies = copied.split(",").map((name, index) => {
    const variable = `$upstream_http_${name.trim().toLowerCase().replaceAll("-", "_")}`;
    return `auth_request_set $h${index} ${variable}; proxy_set_header ${name} $h${index};`;
  });
  return `pid nginx.pid; error_log stderr; events {}
    http {
      access_log off; client_body_temp_path tmp; proxy_temp_path tmp;
      fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
      server {
        listen 127.0.0.1:8080;
        set_real_ip_from 127.0.0.1; real_ip_header X-Forwarded-For;
        location / { auth_request /check; ${copies.join("\n")} proxy_pass http://127.0.0.1:8000; }
        location = /check {
          internal;
          proxy_pass_request_body off;
          proxy_set_header Content-Length "";
          proxy_set_header Host edge;
          proxy_set_header X-Original-Method $request_method;
          proxy_set_header X-Original-URL $scheme://$http_host$request_uri;
          proxy_set_header X-Real-IP $remote_addr;
          proxy_set_header X-Forwarded-For "$http_x_forwarded_for, $realip_remote_addr";
          set $edge "${url.replace(/\/\/[^/]+/, "//127.0.0.1:7480")}";
          proxy_pass $edge;
        }
      }
    }`;
}

interface HttpProvider {
  readonly pathPrefix: string;
  readonly includeRequestHeadersInCheck: string[];
  readonly includeAdditionalHeadersInCheck: Record<string, string>;
  readonly headersToUpstreamOnAllow: string[];
  readonly headersToDownstreamOnAllow: string[];
  readonly headersToDownstreamOnDeny: string[];
}

function matchers(names: readonly string[]): object {
  const patterns = names.map((name) =>
    name.endsWith("*") ? { prefix: name.slice(0, -1) } : { exact: name },
  );
  return { patterns };
}

function istioHttpService(): object {
  const { envoyExtAuthzHttp: provider } = recipe("Istio's HTTP provider") as {
    envoyExtAuthzHttp: HttpProvider;
  };
  const added = Object.entries(provider.includeAdditionalHeadersInCheck);
  return {
    server_uri: { uri: "http://edge", cluster: "edge_http", timeout: "5s" },
    path_prefix: provider.pathPrefix,
    authorization_request: {
      allowed_headers: matchers(provider.includeRequestHeadersInCheck),
      headers_to_add: added.map(([key, value]) => ({ key, value })),
    },
    authorization_response: {
      allowed_upstream_headers: matchers(provider.headersToUpstreamOnAllow),
      allowed_client_headers: matchers(provider.headersToDownstreamOnDeny),
      allowed_client_headers_on_success: matchers(provider.headersToDownstreamOnAllow),
    },
  };
}

/** Builds a gateway behind one load balancer, with the sample's clusters and no context extension. */
function istioGateway(sample: string, provider: object): string {
  const { clusters } = (parse(sample) as { static_resources: { clusters: object } })
    .static_resources;
  const types = "type.googleapis.com/envoy.extensions.filters";
  const routes = [
    { match: { path: "/;" }, direct_response: { status: 400 } },
    { match: { prefix: "/" }, route: { cluster: "service" } },
  ];
  const typed_config = {
    "@type": `${types}.network.http_connection_manager.v3.HttpConnectionManager`,
    stat_prefix: "gateway",
    use_remote_address: true,
    xff_num_trusted_hops: 1,
    internal_address_config: { cidr_ranges: [{ address_prefix: "127.0.0.1", prefix_len: 32 }] },
    route_config: { virtual_hosts: [{ name: "all", domains: ["*"], routes }] },
    http_filters: [
      {
        name: "check",
        typed_config: { "@type": `${types}.http.ext_authz.v3.ExtAuthz`, ...provider },
      },
      { name: "router", typed_config: { "@type": `${types}.http.router.v3.Router` } },
    ],
  };
  const address = { socket_address: { address: "127.0.0.1", port_value: 8080 } };
  const listeners = [{ address, filter_chains: [{ filters: [{ name: "http", typed_config }] }] }];
  return JSON.stringify({ static_resources: { listeners, clusters } });
}

const CONTROLLERS: Record<string, () => Promise<Deployment>> = {
  "ingress-nginx": () =>
    deploy("nginx", {
      keys: { ...(recipe("edge.yaml for ingress-nginx") as object), ...OPTIONS },
      edit: ingressNginx,
    }),
  "Istio over gRPC": () =>
    deploy("Envoy", {
      keys: { ...(recipe("edge.yaml for Istio") as object), ...OPTIONS },
      edit: (sample) =>
        istioGateway(sample, {
          grpc_service: { envoy_grpc: { cluster_name: "edge_grpc" }, timeout: "5s" },
        }),
    }),
  "Istio over HTTP": () =>
    deploy("Envoy", {
      keys: OPTIONS,
      edit: (sample) => istioGateway(sample, { http_service: istioHttpService() }),
    }),
};

describe.each(Object.entries(CONTROLLERS))("%s", (name, start) => {
  it("checks requests, and no client can forge the method, host, path or address", async () => {
    const { port, logIn } = await start();
    const token = await logIn();
    const bound = await logIn({
      subject: "bob",
      policy: "bound",
      device: { ipAddress: "192.0.2.1" },
    });
    async function statusOf(sent: string, headers: object, method = "GET"): Promise<string> {
      const all = { ...FORGED_HEADERS, ...headers };
      return (await send(port, "/", { method, token: sent, headers: all })).verdict.slice(0, 3);
    }

    const cookie = `a=1; __Host-session=${token}`;
    const { json } = await send(port, "/public?a", { headers: { ...FORGED_HEADERS, cookie } });
    expect(json).toMatchObject({ "x-session-subject": "ada", cookie: "a=1" });
    expect(json["x-session-actor"] ?? "").toBe("");
    const bearer = await send(port, "/", { token, headers: { authorization: `Bearer ${token}` } });
    expect([bearer.verdict, JSON.stringify(bearer.json).includes(token)]).toEqual(["200", false]);

    expect(await statusOf("", {})).toBe("401");
    expect(await statusOf(token, { origin: `http://127.0.0.1:${port}` }, "POST")).toBe("200");
    expect(await statusOf(token, { origin: "https://evil.example" }, "POST")).toBe("403");
    expect(await statusOf(bound, { "x-forwarded-for": "10.0.0.1, 192.0.2.1" })).toBe("200");
    expect(await statusOf(bound, { "x-forwarded-for": "192.0.2.1, 10.0.0.1" })).toBe("401");
    expect(await statusOf(bound, {})).toBe("401");

    const navigation = await send(port, "/a?b", {
      headers: { ...FORGED_HEADERS, "sec-fetch-mode": "navigate" },
    });
    expect([navigation.verdict.slice(0, 3), navigation.headers.location]).toEqual(
      name === "ingress-nginx" ? ["401", undefined] : ["302", "/login?return_to=%2Fa%3Fb"],
    );
    expect(Object.keys(navigation.headers).join()).not.toContain("x-coatcheck");
  });
});
