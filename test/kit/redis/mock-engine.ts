import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";

import { listeningPort } from "../process/free-port.ts";

interface ContainerConfig {
  readonly Image: string;
  readonly HostConfig: { readonly PortBindings: object };
}

/** The part of Docker's API that Testcontainers needs for one container with an anonymous volume. */
export class MockEngine {
  readonly created: ContainerConfig[] = [];
  readonly resources = new Set<"container" | "volume">();
  /** Runs before each request, such as `POST /containers/create`. If it throws, the request fails. */
  onRequest: ((route: string) => unknown) | undefined;
  readonly #redisPort: number;
  readonly #server = createServer((request, response) => {
    this.#handle(request).then(
      (body) => response.end(Buffer.isBuffer(body) ? body : JSON.stringify(body)),
      (error: unknown) => response.writeHead(500).end(JSON.stringify({ message: String(error) })),
    );
    if (/\/(?:start|stop)\b/.test(String(request.url))) response.statusCode = 204;
  });

  /** The container's published port is `redisPort`. */
  constructor(redisPort: number) {
    this.#redisPort = redisPort;
  }

  /** Returns the value for `DOCKER_HOST`. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `tcp://127.0.0.1:${listeningPort(this.#server.address())}`;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  async #handle(request: IncomingMessage): Promise<object> {
    const { pathname, searchParams } = new URL(String(request.url), "http://127.0.0.1");
    const route = `${String(request.method)} ${pathname}`;
    const config = route === "POST /containers/create" ? await json(request) : undefined;
    await this.onRequest?.(route);
    switch (route) {
      case "POST /containers/create":
        this.created.push(config as ContainerConfig);
        this.resources.add("container").add("volume");
        return { Id: "redis" };
      case "GET /containers/json":
        return [];
      case "GET /containers/redis/json":
        return this.#inspect();
      case "GET /containers/redis/logs": {
        const line = Buffer.from("Ready to accept connections\n");
        return Buffer.concat([Buffer.from([1, 0, 0, 0, 0, 0, 0, line.length]), line]);
      }
      case "DELETE /containers/redis":
        if (searchParams.get("force") !== "true") throw new Error("the container is running");
        this.resources.delete("container");
        if (searchParams.get("v") === "true") this.resources.delete("volume");
        return {};
      default:
        return {};
    }
  }

  #inspect(): object {
    const Ports = { "6379/tcp": [{ HostIp: "127.0.0.1", HostPort: String(this.#redisPort) }] };
    return {
      ...this.created[0],
      Config: { Labels: {} },
      State: { Status: "running", Running: true },
      NetworkSettings: { Ports, Networks: {} },
    };
  }
}
