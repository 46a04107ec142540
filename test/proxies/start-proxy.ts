import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

import { type Child, ROOT, startProcess } from "../support/child.js";
import { eventually } from "../support/eventually.js";
import { freePort } from "../support/free-port.js";
import { caddy, envoy, nginx } from "./programs.js";

export const PROXIES = ["nginx", "Caddy", "Envoy"] as const;
export type ProxyName = (typeof PROXIES)[number];

/** A private folder, and a way to have things ended. */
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

const FILES = { nginx: "nginx.conf", Caddy: "Caddyfile", Envoy: "envoy.yaml" };

/** Starts a proxy on its shipped file with other ports, and waits until it listens. `edit` is for benchmarks. */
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
  const child = launch(name, file, folder);
  scope.defer(() => child.kill());
  await eventually(async () => {
    if (child.hasEnded) return true;
    const socket = connect(port, "127.0.0.1");
    await once(socket, "connect");
    return socket.destroy();
  });
  if (child.hasEnded) throw new Error(`${name} did not start: ${child.stderr}`);
  return { port, child };
}

/** Runs each as one process with one worker. */
function launch(name: ProxyName, file: string, folder: string): Child {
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
