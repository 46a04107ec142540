import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { silentLog } from "#server/base/log.ts";
import { startEdge } from "#server/edge/edge.ts";

import { CALLERS } from "../../kit/deployment/delegation.ts";
import { startSigning } from "../../kit/deployment/signed-sessions.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { scrape } from "./deployment.ts";

/** Starts `startSigning`, and an edge with these keys in its file as the sidecar of `orders`. */
export async function startSidecar(keys: object) {
  const started = await startSigning();
  const { authority, clock } = started;
  const folder = deployment.folder();
  const configurationPath = join(folder, "edge.yaml");
  writeFileSync(join(folder, "secret"), "s".repeat(32));
  writeFileSync(configurationPath, JSON.stringify({ tenant: "acme", ...keys }));
  const anyPort = { host: "127.0.0.1", port: 0 };
  const edge = deployment.use(
    await startEdge({
      configurationPath,
      authority: {
        target: authority.address,
        credentials: "plaintext",
        serviceKey: CALLERS.orders.key,
      },
      listen: { http: anyPort, grpc: anyPort, metrics: anyPort },
      log: silentLog,
      clock,
    }),
  );
  await eventually(async () => (await scrape(edge)).includes('state{state="fresh"} 1'));
  const url = `http://${edge.addresses.http ?? ""}`;
  return {
    ...started,
    edge,
    url,
    auth: (rule: string, headers: Record<string, string>) =>
      fetch(`${url}/v1/auth/${rule}`, { headers: { "x-forwarded-method": "GET", ...headers } }),
    validate: (rule: string, body: object) =>
      fetch(`${url}/v1/validate/${rule}`, { method: "POST", body: JSON.stringify(body) }),
  };
}
