import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.ts";
import { type Edge, type EdgeOptions, startEdge } from "#server/edge/edge.ts";
import type { CreateOptions, SessionClient } from "@coatcheck/client";

import type { Instance } from "../../kit/deployment/deployment.ts";
import { LONG_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ShiftedClock } from "../../kit/time/shifted-clock.ts";

/** The bound L. Tests shift the clock instead of waiting. */
export const BOUND_MS = LONG_TIMING.authority.maxStalenessMs;
export const ISSUER = "https://shop.example";

const FILE = {
  tenant: "acme",
  rules: {
    public: { session: "optional" },
    user: { attributes: ["locale"] },
    orders: { audience: "orders" },
  },
  assertions: { issuer: ISSUER, key_files: ["a.pem"] },
};

/** An authority, and an edge that reaches it through a TCP proxy. All stop after the test. */
export interface EdgeDeployment {
  readonly authority: Instance;
  readonly edge: Edge;
  readonly url: string;
  readonly folder: string;
  readonly tcpProxy: TcpProxy;
  /** The clock of the edge. */
  readonly clock: ShiftedClock;
  /** The client of another service. */
  readonly sessions: SessionClient;
  /** The `why` of each warning and error in the edge's log. */
  readonly loggedCauses: readonly unknown[];
  /** Rewrites the edge's file with these overrides, and reloads it. */
  readonly configure: (overrides: object) => void;
  /** Creates a session, and returns its token. */
  readonly logIn: (options?: CreateOptions) => Promise<string>;
  /** Checks a GET that has this token in its cookie. */
  readonly auth: (
    rule: string,
    token?: string,
    headers?: Record<string, string>,
  ) => Promise<Response>;
}

export async function startEdgeDeployment(
  overrides: object = {},
  options: Partial<EdgeOptions> = {},
): Promise<EdgeDeployment> {
  const folder = deployment.folder();
  const configurationPath = join(folder, "edge.yaml");
  for (const name of ["a.pem", "b.pem"]) {
    writeFileSync(
      join(folder, name),
      generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }),
    );
  }
  writeFileSync(join(folder, "empty"), "");
  writeFileSync(configurationPath, JSON.stringify({ ...FILE, ...overrides }));
  const authority = await deployment.startAuthority({
    limits: { missesPerSessionMax: 3 },
    policies: {
      exact: { touchIntervalMs: 0 },
      bound: { binding: { ipAddress: "enforce", userAgent: "off", deviceId: "off" } },
      browser: { binding: { ipAddress: "off", userAgent: "enforce", deviceId: "off" } },
    },
  });
  const tcpProxy = await deployment.startProxy(authority);
  const sessions = deployment.sdk(authority, { clientName: "login" });
  const clock = new ShiftedClock();
  const loggedCauses: unknown[] = [];
  const anyPort = { host: "127.0.0.1", port: 0 };
  const edge = deployment.use(
    await startEdge({
      configurationPath,
      authority: { credentials: "plaintext", ...LONG_TIMING.client, target: tcpProxy.address },
      listen: { http: anyPort, metrics: anyPort },
      log: {
        ...silentLog,
        warn: ({ why }) => loggedCauses.push(why),
        error: ({ why }) => loggedCauses.push(why),
      },
      clock,
      ...options,
    }),
  );
  const url = `http://${edge.addresses.http ?? ""}`;
  await eventually(async () => (await scrape(edge)).includes('state{state="fresh"} 1'));
  return {
    ...{ authority, edge, url, folder, tcpProxy, clock, sessions, loggedCauses },
    configure(newOverrides) {
      writeFileSync(configurationPath, JSON.stringify({ ...FILE, ...newOverrides }));
      edge.reload();
    },
    logIn: async (createOptions = { subject: "ada" }) =>
      (await sessions.create(createOptions)).token.reveal(),
    auth: (rule, token = "", headers = {}) =>
      fetch(`${url}/v1/auth/${rule}`, {
        headers: { "x-forwarded-method": "GET", cookie: `__Host-session=${token}`, ...headers },
      }),
  };
}

export async function scrape({ addresses }: Edge): Promise<string> {
  return await (await fetch(`http://${addresses.metrics ?? ""}/metrics`)).text();
}

/** Returns the status, and the subject or the code of the refusal: `200 ada`, `401 revoked`. */
export async function outcomeOf(request: Promise<Response>): Promise<string> {
  const response = await request;
  const code = /"code":"([a-z-]+)"/.exec(await response.text())?.[1];
  return `${response.status} ${code ?? response.headers.get("x-session-subject") ?? ""}`.trim();
}
