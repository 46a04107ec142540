import { generateKeyPairSync, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  request,
  type RequestListener,
} from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { sign } from "#client/web/signatures.ts";
import { call, connect } from "#server/cli/common/connection.ts";
import type { CreateOptions, SessionClient } from "@coatcheck/client";
import { ImportSessionsRequest } from "@coatcheck/proto";
import { parseDocument } from "yaml";

import type { Deployment } from "../../kit/deployment/deployment.ts";
import { listenDuringTest } from "../../kit/network/listen.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { type Child, ROOT, startChild, startProcess } from "../../kit/process/child.ts";
import { python } from "../../kit/reverse-proxies/programs.ts";
import {
  type Ports,
  PROXIES,
  type ProxyName,
  type Scope,
} from "../../kit/reverse-proxies/start-proxy.ts";

export const ALL_PROXIES: readonly ProxyName[] = [...PROXIES, "Traefik"];
/** The staleness bound L. These tests wait for it in real time. */
export const BOUND_MS = 4_000;
/** Lets Python import the shipped verifier without writing bytecode next to it. */
export const PYTHON_ENV = { PYTHONPATH: `${ROOT}server/edge`, PYTHONDONTWRITEBYTECODE: "1" };

const SECRET = "a secret of at least thirty-two bytes";
const SHIPPED_RULES = `${ROOT}server/edge/edge.yaml`;

/** The servers behind a reverse proxy: an authority, an edge and a service. */
interface Backend extends Scope {
  readonly ports: Ports;
  readonly authorityLink: TcpProxy;
  readonly sessions: SessionClient;
  readonly logIn: (options?: CreateOptions) => Promise<string>;
}

export async function startBackend(owner: Deployment): Promise<Backend> {
  const [folder, defer] = [owner.folder(), owner.defer.bind(owner)];
  const authority = await owner.startAuthority({
    maxStalenessMs: BOUND_MS,
    policies: { bound: { binding: { ipAddress: "enforce", userAgent: "off", deviceId: "off" } } },
  });
  const authorityLink = await owner.startProxy(authority);
  const sessions = owner.sdk(authority, { clientName: "login" });
  const { http, grpc } = await startEdgeProcess({ defer, authorityLink }, writeRules(folder));
  const keys = `http://127.0.0.1:${http}/.well-known/jwks.json`;
  const service = startProcess(python(), ["test/external/proxies/service.py", keys], {
    env: PYTHON_ENV,
  });
  defer(() => service.kill());
  const [, port] = await service.waitForLine(/^listens on (\d+)/);
  let users = 0;
  return {
    ...{ folder, defer, authorityLink, sessions },
    ports: { http, grpc, service: Number(port) },
    logIn: async (options = { subject: `user-${++users}` }) =>
      (await sessions.create(options)).token.reveal(),
  };
}

/** Imports an express-session session and returns its cookie, for which the edge sets four. */
export async function importedCookie({ authorityLink }: Backend): Promise<string> {
  const connection = connect({ target: authorityLink.address });
  const foreignId = randomUUID();
  const items = [{ foreignId, session: { subject: randomUUID() } }];
  await call(
    connection,
    "importSessions",
    ImportSessionsRequest.create({ tenantId: "acme", items }),
  );
  connection.close();
  return `connect.sid=s:${foreignId}.${sign(foreignId, SECRET)}`;
}

/** Starts `coatcheck edge`, by default on the shipped file. */
export async function startEdgeProcess(
  { defer, authorityLink }: Pick<Backend, "defer" | "authorityLink">,
  file = SHIPPED_RULES,
): Promise<{ child: Child; http: number; grpc: number }> {
  const args = ["edge", file, `--target=${authorityLink.address}`, "--http=0", "--grpc=0"];
  const child = startChild("server/src/cli/coatcheck.ts", { args });
  defer(() => child.kill());
  const [, http, grpc] = await child.waitForLine(/listens: http \S+:(\d+), grpc \S+:(\d+)/);
  return { child, http: Number(http), grpc: Number(grpc) };
}

/** Writes the shipped rules, plus assertions and every option that sets another cookie. */
function writeRules(folder: string): string {
  const { privateKey } = generateKeyPairSync("ed25519");
  writeFileSync(join(folder, "key.pem"), privateKey.export({ type: "pkcs8", format: "pem" }));
  writeFileSync(join(folder, "secret"), SECRET);
  const rules = parseDocument(readFileSync(SHIPPED_RULES, "utf8"));
  rules.setIn(["rules", "user", "audience"], "shop");
  rules.setIn(["rules", "user", "attributes"], ["note"]);
  rules.set("assertions", { issuer: "https://shop.example", key_files: ["key.pem"] });
  rules.set("cookie", { recovery_path: "/login" });
  rules.set("csrf", { secret_files: ["secret"] });
  rules.set("express_session", { secret_files: ["secret"] });
  writeFileSync(join(folder, "edge.yaml"), rules.toString());
  return join(folder, "edge.yaml");
}

/** Starts a server that ends with the test, and returns its port. */
export async function startHttpServer(listener: RequestListener): Promise<number> {
  return await listenDuringTest(createServer(listener));
}

export interface HttpRequest {
  readonly host?: string;
  readonly method?: string;
  /** A token for the cookie. */
  readonly token?: string;
  readonly headers?: OutgoingHttpHeaders;
  readonly body?: string;
  readonly trailers?: Record<string, string>;
}

export interface HttpResponse {
  /** The status, and the code of a refusal: `200`, `401 revoked`. */
  readonly verdict: string;
  readonly headers: IncomingHttpHeaders;
  /** The body. The service returns the request's headers under their WSGI names. */
  readonly json: Readonly<Record<string, string>>;
}

/** Sends a request verbatim. `fetch` would normalize its path and headers. */
export async function send(
  port: number,
  path: string,
  { host = "127.0.0.1", method, token, headers, body, trailers }: HttpRequest = {},
): Promise<HttpResponse> {
  const all = { ...(token !== undefined && { cookie: `__Host-session=${token}` }), ...headers };
  const sent = request({ host, port, path, method, headers: all, agent: false });
  if (trailers !== undefined) sent.addTrailers(trailers);
  const [response] = (await once(sent.end(body), "response")) as [IncomingMessage];
  const received = await text(response);
  const json = (received.startsWith("{") ? JSON.parse(received) : {}) as HttpResponse["json"];
  const verdict = [response.statusCode, json["code"]].join(" ").trim();
  return { verdict, headers: response.headers, json };
}
