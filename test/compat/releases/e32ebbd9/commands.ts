import { X509Certificate } from "node:crypto";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import { eventually } from "../../../kit/time/eventually.js";
import type { Instance } from "../../support/deployment.js";
import type { Steps } from "../../support/fixture.js";

const INIT_FLAGS = [
  ...["--redis-tls", "--host", "auth.internal"],
  ...["--addresses", "auth-1.internal,auth-2.internal,auth-3.internal"],
];

/** Writes a setup, whose certificates the steps then manage. */
export async function addedCommandSteps({ folder, run }: Instance): Promise<Steps> {
  const setup = join(folder, `named-by-${crypto.randomUUID()}`);
  await run(["init", setup, ...INIT_FLAGS]);
  return {
    "coatcheck init --redis-tls with host names": init,
    "coatcheck certificates": (instance) => manageCertificates(instance, setup),
    "edge with refuse_delegation": visitEdge,
  };
}

async function init({ folder, phase, run }: Instance): Promise<unknown> {
  const target = join(folder, `names-${phase}`);
  await run(["init", target, ...INIT_FLAGS]);
  return filesIn(target);
}

async function manageCertificates({ phase, run }: Instance, setup: string): Promise<unknown> {
  const copy = `${setup}-${phase}`;
  cpSync(setup, copy, { recursive: true });
  function read(folder: string, name: string): X509Certificate {
    return new X509Certificate(readFileSync(join(folder, "certificates", `${name}.pem`)));
  }
  const flags = ["--days", "30", "--ca-key", join(setup, "secrets/ca.key")];

  await run(["certificates", "renew", copy, "--host", "auth.example", ...flags]);
  await run(["certificates", "issue", "host-4", copy, "--host", "auth-4.internal", ...flags]);

  const [renewed, issued] = [read(copy, "operator"), read(copy, "host-4")];
  expect(renewed.serialNumber).not.toBe(read(setup, "operator").serialNumber);
  for (const each of [renewed, issued]) expect(each.verify(read(setup, "ca").publicKey)).toBe(true);
  return { files: filesIn(copy), names: [renewed.subjectAltName, issued.subjectAltName] };
}

/** Scripts and service units refer to the written files by name. */
function filesIn(folder: string): Record<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  expect(names.filter((each) => each.endsWith(".service"))).not.toEqual([]);
  return Object.fromEntries(names.map((each) => [each, "written"]));
}

async function visitEdge({ folder, call, start }: Instance): Promise<void> {
  const { token } = await call("createSession", { tenantId: "acme", subject: "max" });
  const exchange = { tenantId: "acme", token, audience: ["operator"] };
  const { delegationToken } = await call("delegateSession", exchange);
  const edge = start(["edge", join(folder, "edge-refusing.yaml"), "--http", "127.0.0.1:0"]);
  try {
    const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
    function statusOf(rule: string, more: Record<string, string>): Promise<number> {
      const headers = { cookie: `__Host-session=${token}`, "x-forwarded-method": "GET", ...more };
      return eventually(async () => {
        const { status } = await fetch(`http://${address}/v1/auth/${rule}`, { headers });
        return status !== 503 && status;
      });
    }
    const delegation = { authorization: `Bearer ${delegationToken}` };
    expect(await statusOf("user", {})).toBe(200);
    expect(await statusOf("user", delegation)).toBe(403);
    expect(await statusOf("internal", delegation)).toBe(200);
  } finally {
    await edge.kill();
  }
}
