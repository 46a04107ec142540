import { once } from "node:events";
import { Agent, type IncomingMessage, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";

import type { SessionClient } from "@coatcheck/client";
import type { GateOptions, RequestSession, Rule } from "@coatcheck/client/http";

/** The routes that require a session. `open` requires none, and `feed` is a user's stream. */
export const RULES = {
  user: {},
  guest: { allowAnonymous: true },
  strong: { minAal: 2, maxAuthAgeMs: 60_000 },
} satisfies Record<string, Rule>;

/** Every handler sets this cookie, in a way that overwrites earlier `Set-Cookie` headers. */
export const OWN_COOKIE = "theme=dark";

/** The headers with which every handler allows a CDN to store its response. */
export const CDN_HEADERS = {
  "cdn-cache-control": "max-age=600",
  "examplenet-cdn-cache-control": "max-age=600",
  "surrogate-control": "max-age=600",
  "x-accel-expires": "600",
};

/** The headers that every handler sets. */
export const OWN_HEADERS = { ...CDN_HEADERS, "set-cookie": OWN_COOKIE };

/** The application that each framework serves. */
interface Application {
  readonly sessions: SessionClient;
  readonly options: GateOptions<unknown>;
  /** Runs the handler that the header `x-handler` names, and returns the body. */
  readonly handle: (coatcheck: RequestSession, name: unknown) => Promise<string>;
}

export interface TestRequest {
  readonly method: string;
  readonly route: keyof typeof RULES | "open" | "feed";
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | undefined;
}

/** A response whose headers have arrived. gRPC results are translated to HTTP. */
export interface OpenResponse {
  readonly status: number;
  readonly cookies: readonly string[];
  readonly retryAfter: string | undefined;
  readonly cacheControl: string | undefined;
  readonly header: (name: string) => string | undefined;
  readonly body: Promise<string>;
  readonly disconnect: () => void;
}

export interface RunningApp {
  readonly send: (sent: TestRequest) => Promise<OpenResponse>;
  readonly close: () => void;
}

export type Framework = (application: Application) => Promise<RunningApp>;

/** Listens on a free port. */
export async function serve(server: Server): Promise<RunningApp & { port: number }> {
  server.keepAliveTimeout = 0;
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const agent = new Agent({ keepAlive: true });
  return {
    port,
    async send({ method, route, headers, body }) {
      const sent = request({ host: "127.0.0.1", port, agent, method, headers, path: `/${route}` });
      const [response] = (await once(sent.end(body), "response")) as [IncomingMessage];
      return {
        status: response.statusCode ?? 0,
        cookies: response.headers["set-cookie"] ?? [],
        retryAfter: response.headers["retry-after"],
        cacheControl: response.headers["cache-control"],
        header: (name) => response.headers[name]?.toString(),
        body: response.toArray().then((parts) => parts.join(""), String),
        disconnect: () => response.destroy(),
      };
    },
    close() {
      server.close().closeAllConnections();
    },
  };
}
