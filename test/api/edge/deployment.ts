import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.js";
import { type Edge, type EdgeOptions, startEdge } from "#server/edge/edge.js";
import type { CreateOptions, SessionClient } from "@coatcheck/client";

import type { Instance } from "../../kit/deployment/deployment.js";
import { deployment } from "../../kit/deployment/vitest.js";
import type { TcpProxy } from "../../kit/network/tcp-proxy.js";
import { eventually } from "../../kit/time/eventually.js";
import { ShiftedClock } from "../../kit/time/shifted-clock.js";

/** The bound L, long enough for a busy machine. Time is shifted, and nobody waits for it. */
export const BOUND_MS = 30_000;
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

/** An authority, and an edge whose line to it can be cut. All end with the test. */
export interface World {
  readonly authority: Instance;
  readonly edge: Edge;
  readonly url: string;
  readonly folder: string;
  readonly line: TcpProxy;
  /** The clock of the edge. */
  readonly clock: ShiftedClock;
  /** The client of another service. */
  readonly sessions: SessionClient;
  /** The `why` of each warning and error in the edge's log. */
  readonly complaints: readonly unknown[];
  /** Writes the file with these keys changed, and has it read. */
  readonly configure: (keys: object) => void;
  /** Creates a session, and returns its token. */
  readonly logIn: (options?: CreateOptions) => Promise<string>;
  /** Asks as a proxy does, for a GET with this cookie. */
  readonly ask: (
    rule: string,
    token?: string,
    headers?: Record<string, string>,
  ) => Promise<Response>;
}

export async function startWorld(
  keys: object = {},
  options: Partial<EdgeOptions> = {},
): Promise<World> {
  const folder = deployment.folder();
  const configurationPath = join(folder, "edge.yaml");
  for (const name of ["a.pem", "b.pem"]) {
    writeFileSync(
      join(folder, name),
      generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }),
    );
  }
  writeFileSync(join(folder, "empty"), "");
  writeFileSync(configurationPath, JSON.stringify({ ...FILE, ...keys }));
  const authority = await deployment.startAuthority({
    maxStalenessMs: BOUND_MS,
    limits: { missesPerSessionMax: 3 },
    policies: {
      bound: { binding: { ipAddress: "enforce", userAgent: "off", deviceId: "off" } },
      browser: { binding: { ipAddress: "off", userAgent: "enforce", deviceId: "off" } },
    },
  });
  const line = await deployment.startProxy(authority);
  const sessions = deployment.sdk(authority, { deadlineMs: 30_000, clientName: "login" });
  const clock = new ShiftedClock();
  const complaints: unknown[] = [];
  const any = { host: "127.0.0.1", port: 0 };
  const edge = deployment.use(
    await startEdge({
      configurationPath,
      authority: { credentials: "plaintext", deadlineMs: 30_000, target: line.address },
      listen: { http: any, metrics: any },
      log: {
        ...silentLog,
        warn: ({ why }) => complaints.push(why),
        error: ({ why }) => complaints.push(why),
      },
      clock,
      ...options,
    }),
  );
  const url = `http://${edge.addresses.http ?? ""}`;
  await eventually(async () => (await scrape(edge)).includes('state{state="fresh"} 1'));
  return {
    ...{ authority, edge, url, folder, line, clock, sessions, complaints },
    configure(changed) {
      writeFileSync(configurationPath, JSON.stringify({ ...FILE, ...changed }));
      edge.reload();
    },
    logIn: async (created = { subject: "ada" }) => (await sessions.create(created)).token.reveal(),
    ask: (rule, token = "", headers = {}) =>
      fetch(`${url}/v1/auth/${rule}`, {
        headers: { "x-forwarded-method": "GET", cookie: `__Host-session=${token}`, ...headers },
      }),
  };
}

export async function scrape({ addresses }: Edge): Promise<string> {
  return await (await fetch(`http://${addresses.metrics ?? ""}/metrics`)).text();
}

/** Returns the status, and the subject or the code of the refusal: `200 ada`, `401 revoked`. */
export async function verdict(asked: Promise<Response>): Promise<string> {
  const response = await asked;
  const code = /"code":"([a-z-]+)"/.exec(await response.text())?.[1];
  return `${response.status} ${code ?? response.headers.get("x-session-subject") ?? ""}`.trim();
}
