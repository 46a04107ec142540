import { execFileSync } from "node:child_process";
import type { RequestListener } from "node:http";

import type { TlsFiles } from "#server/transport/certificate-files.ts";

import { startEdgeDeployment, type EdgeDeployment } from "../../api/edge/deployment.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT } from "../../kit/process/child.ts";
import { type ProxyName, startProxy } from "../../kit/reverse-proxies/start-proxy.ts";
import { startHttpServer } from "./backend.ts";

export const RULES = {
  public: { session: "optional" },
  user: { audience: "shop" },
  payment: { min_aal: 2 },
};

/** An edge in this process, a proxy and a service. All end with the test. */
export interface Deployment extends EdgeDeployment {
  readonly port: number;
}

interface DeploymentOptions {
  /** The keys of the edge's file. */
  readonly keys?: object;
  /** The certificates of the edge's listeners. */
  readonly tls?: TlsFiles;
  /** Changes the proxy's sample file. */
  readonly edit?: (sample: string) => string;
  /** By default, the service responds with the request's headers. */
  readonly service?: RequestListener;
}

export async function deploy(
  name: ProxyName,
  { keys, tls, edit = String, service = echo }: DeploymentOptions,
): Promise<Deployment> {
  const any = { host: "127.0.0.1", port: 0 };
  const listen = { http: any, grpc: any, metrics: any };
  const world = await startEdgeDeployment({ rules: RULES, ...keys }, { listen, tls });
  const { http = "", grpc = "" } = world.edge.addresses;
  const defer = deployment.defer.bind(deployment);
  const { port } = await startProxy({ folder: world.folder, defer }, name, {
    http: Number(http.split(":")[1]),
    grpc: Number(grpc.split(":")[1]),
    service: await startHttpServer(service),
    edit,
  });
  return { ...world, port };
}

/** Responds with the request's headers. Repeated headers are joined with a line break. */
function echo(...[{ headersDistinct }, response]: Parameters<RequestListener>): void {
  const headers = Object.entries(headersDistinct).map(([name, all]) => [name, all?.join("\n")]);
  response.end(JSON.stringify(Object.fromEntries(headers)));
}

/** Returns a proxy's sample file from a release. */
export function releasedSample(name: ProxyName, commit: string): string {
  const file = {
    nginx: "nginx.conf",
    Caddy: "Caddyfile",
    Envoy: "envoy.yaml",
    Traefik: "traefik.yaml",
  };
  const args = ["show", `${commit}:server/edge/${file[name]}`];
  return execFileSync("git", args, { cwd: ROOT, encoding: "utf8" });
}
