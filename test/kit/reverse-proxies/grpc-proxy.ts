// Real gRPC proxies in front of authority instances. A setting that is not named has its default.

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import { deployment } from "../deployment/vitest.ts";
import { freePort } from "../process/free-port.ts";
import { eventually } from "../time/eventually.ts";
import { FILES, launch } from "./start-proxy.ts";

const HOST = "127.0.0.1";

/** The settings that differ from a proxy's defaults. */
interface ProxySettings {
  /** nginx: further `location` blocks. */
  readonly locations?: string;
  /** Envoy's `max_requests`, or nginx's `worker_connections`. */
  readonly limit?: number;
  /** Envoy: the routes that go to a second cluster, as a `match`. */
  readonly separate?: string;
  /** HAProxy: further lines of the `defaults` section. */
  readonly defaults?: string;
}

interface Layout extends ProxySettings {
  readonly port: number;
  readonly upstreams: readonly number[];
}

const CONFIGURATIONS = {
  nginx: ({ port, upstreams, locations = "", limit = 512 }: Layout) => `
    pid nginx.pid;
    error_log stderr;
    events { worker_connections ${limit}; }
    http {
      access_log off;
      client_body_temp_path tmp; proxy_temp_path tmp;
      fastcgi_temp_path tmp; uwsgi_temp_path tmp; scgi_temp_path tmp;
      upstream authority { ${upstreams.map((one) => `server ${HOST}:${one};`).join(" ")} }
      server {
        listen ${HOST}:${port} http2;
        ${locations}
        location / { grpc_pass grpc://authority; }
      }
    }`,
  Envoy: (layout: Layout) => `
    static_resources:
      listeners:
      - address: ${envoyAddress(layout.port)}
        filter_chains:
        - filters:
          - name: http
            typed_config:
              "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
              stat_prefix: authority
              route_config:
                virtual_hosts:
                - name: all
                  domains: ["*"]
                  routes:
                  ${layout.separate === undefined ? "" : `- { match: ${layout.separate}, route: { cluster: separate } }`}
                  - { match: { prefix: / }, route: { cluster: authority } }
              http_filters:
              - name: router
                typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router }
      clusters: ${envoyCluster("authority", layout)} ${envoyCluster("separate", layout)}`,
  Caddy: ({ port, upstreams }: Layout) => `
    {
      admin off
      servers {
        protocols h1 h2c
      }
    }
    http://:${port} {
      bind ${HOST}
      reverse_proxy ${upstreams.map((one) => `h2c://${HOST}:${one}`).join(" ")}
    }`,
  Traefik: ({ upstreams }: Layout) => `
    http:
      routers:
        authority: { rule: "PathPrefix(\`/\`)", service: authority }
      services:
        authority:
          loadBalancer:
            servers: [${upstreams.map((one) => `{ url: "h2c://${HOST}:${one}" }`).join(", ")}]`,
  HAProxy: ({ port, upstreams, defaults = "" }: Layout) => `
    global
      maxconn 1000
    defaults
      mode http
      ${defaults}
    listen authority
      bind ${HOST}:${port} proto h2
      ${upstreams.map((one) => `server s${one} ${HOST}:${one} proto h2`).join("\n")}\n`,
};

function envoyAddress(port: number): string {
  return `{ socket_address: { address: ${HOST}, port_value: ${port} } }`;
}

function envoyCluster(name: string, { upstreams, limit = 1_024 }: Layout): string {
  return `
      - name: ${name}
        circuit_breakers: { thresholds: [{ max_requests: ${limit} }] }
        load_assignment:
          cluster_name: ${name}
          endpoints:
          - lb_endpoints: [${upstreams.map((one) => `{ endpoint: { address: ${envoyAddress(one)} } }`).join(", ")}]
        typed_extension_protocol_options:
          envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
            "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
            explicit_http_config: { http2_protocol_options: {} }`;
}

/** Starts a proxy in front of the instances until the test ends, and returns its address. */
export async function startGrpcProxy(
  name: keyof typeof CONFIGURATIONS,
  instances: readonly { readonly port: number }[],
  settings: ProxySettings = {},
): Promise<string> {
  const port = await freePort();
  const file = join(deployment.folder(), name === "HAProxy" ? "haproxy.cfg" : FILES[name]);
  const upstreams = instances.map((instance) => instance.port);
  writeFileSync(file, CONFIGURATIONS[name]({ ...settings, port, upstreams }));
  const child = deployment.adopt(launch(name, file, port));
  await eventually(async () => {
    if (child.hasEnded) return true;
    // Traefik listens before it has routes.
    if (name === "Traefik") return (await fetch(`http://${HOST}:${port}/`)).status !== 404;
    const socket = connect(port, HOST);
    await once(socket, "connect");
    return socket.destroy();
  });
  if (child.hasEnded) throw new Error(`${name} did not start: ${child.stderr}`);
  return `${HOST}:${port}`;
}
