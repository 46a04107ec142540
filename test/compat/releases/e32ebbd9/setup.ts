import { X509Certificate } from "node:crypto";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

import { expect } from "vitest";

import type { Instance } from "../../support/deployment.ts";
import type { Steps } from "../../support/fixture.ts";

const INIT_FLAGS = [
  ...["--redis-tls", "--host", "auth.internal"],
  ...["--addresses", "auth-1.internal,auth-2.internal,auth-3.internal"],
];

/** Writes a setup, whose certificates the step then manages. */
export async function writeSetup({ folder, run }: Instance): Promise<Steps> {
  const setup = join(folder, `named-by-${crypto.randomUUID()}`);
  await run(["init", setup, ...INIT_FLAGS]);
  return {
    "coatcheck certificates": (instance) => manageCertificates(instance, setup),
  };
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
