// Redis only, because a memory store makes its own key: the delegation key of `coatcheck init`.

import { copyFileSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";

import { expect, inject, it } from "vitest";

import { delegated } from "../../kit/deployment/delegation.ts";
import { keysSection } from "../../kit/deployment/encryption-keys.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { runCli } from "../../kit/process/run-cli.ts";

const KEY = "secrets/delegation-1.key";

/** Starts an instance with the configuration of a host, and connects to it as a caller. */
async function connect(setup: string, host: string, caller: string) {
  const authority = await deployment.startAuthorityProcess({
    redisUrl: inject("redisUrl"),
    env: {
      COATCHECK_CONFIG: join(setup, host, "coatcheck.yaml"),
      COATCHECK_TLS_CERT: join(setup, host, "certificates/authority.pem"),
      COATCHECK_TLS_KEY: join(setup, host, "secrets/authority.key"),
      COATCHECK_TLS_CLIENT_CA: join(setup, host, "certificates/ca.pem"),
    },
  });
  const sessions = deployment.sdk(authority, {
    tenantId: "acme",
    credentials: {
      rootCertificatesFile: join(setup, "certificates/ca.pem"),
      certificateChainFile: join(setup, `certificates/${caller}.pem`),
      privateKeyFile: join(setup, `secrets/${caller}.key`),
    },
  });
  await sessions.ready();
  return sessions;
}

it("lets one host verify the tokens of another, even with the configuration of a third", async () => {
  const setup = deployment.folder();
  await runCli(["init", setup, "--addresses=127.0.0.2,127.0.0.3,127.0.0.4"]);
  copyFileSync(join(setup, "host-3/coatcheck.yaml"), join(setup, "host-2/coatcheck.yaml"));
  rmSync(join(setup, "host-3"), { recursive: true });
  const [login, orders] = await Promise.all([
    connect(setup, "host-1", "login"),
    connect(setup, "host-2", "orders"),
  ]);

  const token = await delegated(login, (await login.create({ subject: "ada" })).token);

  expect((await orders.validate(token, { acceptDelegation: true })).kind).toBe("valid");
  expect(statSync(join(setup, "host-2", KEY)).mode & 0o777).toBe(0o600);
});

it("serves sessions and passes the check if a deployment script leaves the key behind", async () => {
  const setup = deployment.folder();
  const { stdout } = await runCli(["init", setup]);
  expect(stdout).not.toContain(readFileSync(join(setup, KEY), "utf8").trim());
  rmSync(join(setup, KEY));

  const check = await runCli(["config", "check", "--strict", join(setup, "coatcheck.yaml")]);
  expect(check.code, check.stderr).toBe(0);
  expect(check.stdout).toContain("delegation.keys[0].file");
  const login = await connect(setup, "", "login");
  const { token } = await login.create({ subject: "ada" });

  await expect(delegated(login, token)).rejects.toMatchObject({ reason: "key-unavailable" });
});

it("does not start with an unreadable second key, so that a rollout stops", async () => {
  const { keys } = keysSection(deployment, { ids: ["one"] }) as { keys: object[] };
  const configuration = { delegation: { keys: [...keys, { id: "two", file: "missing.key" }] } };

  await expect(deployment.startAuthority({ configuration })).rejects.toThrow(
    "delegation.keys[1].file",
  );
});
