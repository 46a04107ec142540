import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { type Child, ROOT, startProcess } from "../process/child.ts";
import { freePort } from "../process/free-port.ts";
import { eventually } from "../time/eventually.ts";
import { caddy, envoy, haproxy, nginx, traefik } from "./programs.ts";

export const PROXIES = ["nginx", "Caddy", "Envoy"] as const;
export type ProxyName = (typeof PROXIES)[number] | "Traefik";

/** A temporary directory, and a function that registers clean-up steps. */
export interface Scope {
  readonly folder: string;
  readonly defer: (cleanUp: () => unknown) => void;
}

/** The ports of the edge and of the service. */
export interface Ports {
  readonly http: number;
  readonly grpc: number;
  readonly service: number;
}

export const FILES = {
  nginx: "nginx.conf",
  Caddy: "Caddyfile",
  Envoy: "envoy.yaml",
  Traefik: "traefik.yaml",
};

/**
 * Starts a proxy with its configuration from server/edge on other ports, and waits until it
 * listens. Benchmarks change the configuration with `edit`.
 */
export async function startProxy(
  scope: Scope,
  name: ProxyName,
  { http, grpc, service, edit = String }: Ports & { readonly edit?: (shipped: string) => string },
): Promise<{ port: number; child: Child }> {
  const port = await freePort();
  const ports: Record<string, number> = { 8080: port, 8000: service, 7480: http, 7481: grpc };
  const text = edit(readFileSync(`${ROOT}server/edge/${FILES[name]}`, "utf8"));
  const folder = mkdtempSync(join(scope.folder, name));
  const file = join(folder, FILES[name]);
  writeFileSync(
    file,
    text.replaceAll(/\b\d{4}\b/g, (shipped) => String(ports[shipped] ?? shipped)),
  );
  const child = launch(name, file, port);
  scope.defer(() => child.kill());
  await eventually(async () => {
    if (child.hasEnded) return true;
    // Traefik listens before it has routes. No proxy calls an upstream for this path.
    return (await fetch(`http://127.0.0.1:${port}/;`, { method: "HEAD" })).status !== 404;
  });
  if (child.hasEnded) throw new Error(`${name} did not start: ${child.stderr}`);
  return { port, child };
}

/** Runs a proxy as one process with one worker. */
export function launch(name: ProxyName | "HAProxy", file: string, port: number): Child {
  const folder = dirname(file);
  switch (name) {
    case "nginx":
      return startProcess(nginx(), [
        "-p",
        folder,
        "-c",
        file,
        "-g",
        "daemon off; master_process off;",
      ]);
    case "Caddy":
      return startProcess(caddy(), ["run", "--config", file], {
        env: { XDG_CONFIG_HOME: folder, XDG_DATA_HOME: folder, GOMAXPROCS: "1" },
      });
    case "Traefik":
      return startProcess(traefik(), [
        `--entrypoints.site.address=127.0.0.1:${port}`,
        `--providers.file.filename=${file}`,
        "--global.checknewversion=false",
      ]);
    case "HAProxy":
      return startProcess(haproxy(), ["-db", "-f", file]);
    case "Envoy":
      return startProcess(envoy(), [
        "-c",
        file,
        "--concurrency",
        "1",
        "--disable-hot-restart",
        "-l",
        "warn",
      ]);
  }
}
