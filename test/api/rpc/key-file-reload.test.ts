import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

import { expect, it } from "vitest";

import { callersSection } from "../../kit/deployment/callers.ts";
import { ADA, CALLERS, delegated } from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";

const REJECTED = "the previous configuration stays in effect";

function configurationWith(id: string): object {
  return {
    ...callersSection(Object.values(CALLERS)),
    delegation: { keys: [{ id, file: `${id}.key` }], write_key: id },
    limits: { event_loop_delay_max: "0s" },
  };
}

it("an authority process drops a leaked key once the file of its replacement is repaired", async () => {
  const configuration = deployment.configurationFile(configurationWith("leaked"));
  const [leakedKey, secondKey, thirdKey] = [newKey(), newKey(), newKey()];
  function newKey(): string {
    return randomBytes(32).toString("base64");
  }
  function fileOf(id: string): string {
    return join(dirname(configuration.path), `${id}.key`);
  }
  writeFileSync(fileOf("leaked"), leakedKey);
  const env = { COATCHECK_CONFIG: configuration.path, COATCHECK_LOG_LEVEL: "info" };
  const { child, address } = await deployment.startAuthorityProcess({ env });
  function linesWith(message: string): string[] {
    return child.stderr.split("\n").filter((line) => line.includes(message));
  }
  // Each call uses a new client, so that no result comes from a cache.
  async function verify(delegationToken: string): Promise<string> {
    const orders = deployment.sdk(address, { serviceKey: CALLERS.orders.key });
    return (await orders.validate(delegationToken, { acceptDelegation: true })).kind;
  }
  async function issue(): Promise<string> {
    const gateway = deployment.sdk(address, { serviceKey: CALLERS.gateway.key });
    return await delegated(gateway, (await gateway.create(ADA)).token);
  }
  const leakedToken = await issue();

  configuration.write(configurationWith("second"));
  for (const count of [1, 2]) {
    process.kill(child.pid, "SIGHUP");
    await eventually(() => linesWith(REJECTED).length >= count);
  }
  writeFileSync(fileOf("second"), secondKey.slice(0, 40));
  await eventually(() => linesWith("but has 40 characters").length > 0);
  expect(await verify(leakedToken)).toBe("valid");

  writeFileSync(fileOf("second"), secondKey);
  process.kill(child.pid, "SIGHUP");
  await eventually(() => linesWith("was reloaded").length === 1);
  const secondToken = await issue();
  expect([await verify(leakedToken), await verify(secondToken)]).toEqual(["unavailable", "valid"]);

  // The rest needs no signal.
  rmSync(fileOf("second"));
  await eventually(() => linesWith("ENOENT").length === 3);
  expect(await verify(secondToken)).toBe("valid");
  configuration.write(configurationWith("third"));
  await eventually(() => linesWith("ENOENT").length === 4);
  writeFileSync(fileOf("third"), thirdKey);
  await eventually(() => linesWith("was reloaded").length === 2);
  expect(await verify(secondToken)).toBe("unavailable");
  expect(await verify(await issue())).toBe("valid");

  expect(linesWith(REJECTED)).toHaveLength(5);
  for (const key of [leakedKey, secondKey, thirdKey]) {
    expect(child.stderr).not.toContain(key.slice(0, 16));
  }
});

it("an authority process logs an unusable Redis password file on each SIGHUP", async () => {
  const { port } = await deployment.startRedis();
  const path = join(deployment.folder(), "password");
  // The default user of a test Redis accepts any password.
  writeFileSync(path, "any");
  const { child } = await deployment.startAuthorityProcess({
    redisUrl: `redis://default:@127.0.0.1:${port}`,
    env: { COATCHECK_REDIS_PASSWORD_FILE: path },
  });

  rmSync(path);

  for (const count of [1, 2]) {
    process.kill(child.pid, "SIGHUP");
    await eventually(() => child.stderr.split("certificate file was rejected").length > count);
  }
});
