// Redis only: the setup that `coatcheck init` writes works as it is.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";
import { expect, it } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { type Child, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { REDIS_PROGRAM } from "../../kit/redis/program.ts";
import { eventually } from "../../kit/time/eventually.ts";

function start(...args: string[]): Child {
  return deployment.startChild("server/src/cli/coatcheck.ts", { args });
}

it("serves a first session from an awkward path, although Redis starts last", async () => {
  const directory = join(deployment.folder(), `it's "my" #1 $HOME é`);
  function env(name: string): string[] {
    return ["--env", join(directory, `${name}.env`)];
  }
  const [port, healthPort, redisPort] = [await freePort(), await freePort(), await freePort()];
  const ports = `--ports ${port} --health-ports ${healthPort} --redis-port ${redisPort}`;
  await runCli(["init", directory, "--tenant", "a: $& b", ...ports.split(" ")]);

  const create = start(
    "sessions",
    "create",
    "a: $& b",
    "ada",
    "--json",
    "--wait=2m",
    ...env("login"),
  );
  await eventually(() => create.stderr.includes("Waiting for the authority"));
  await start("serve", ...env("authority-1")).waitForLine(/listens on/);
  expect((await fetch(`http://127.0.0.1:${healthPort}/readyz`)).status).toBe(503);
  deployment.adopt(startProcess(REDIS_PROGRAM, [join(directory, "redis.conf")]));

  expect((await create.exited).code, create.stderr).toBe(0);
  const { token } = JSON.parse(create.stdout) as { token: string };
  const edge = start("edge", join(directory, "edge.yaml"), "--http", "0", ...env("edge"));
  const [, address = ""] = await edge.waitForLine(/listens: http ([\d.:]+)/);
  const headers = { "x-forwarded-method": "GET", cookie: `__Host-session=${token}` };
  await eventually(async () => (await fetch(`http://${address}/v1/auth/user`, { headers })).ok);
  const logout = await fetch(`http://${address}/v1/logout/user`, {
    method: "POST",
    headers: { ...headers, "x-forwarded-method": "POST", "sec-fetch-site": "same-origin" },
  });
  expect(logout.status).toBe(204);
  expect((await fetch(`http://${address}/v1/auth/user`, { headers })).status).toBe(401);

  const doctor = await runCli(["doctor", "--json", ...env("authority-1")]);
  const findings = JSON.parse(doctor.stdout) as { level: string; check: string }[];
  expect(doctor.code).toBe(0);
  expect(findings.filter(({ level, check }) => level !== "ok" && check !== "version")).toEqual([]);

  const denied = await runCli(["sessions", "create", "a: $& b", "eve", ...env("orders")]);
  expect(denied.stderr).toMatch(/^PERMISSION_DENIED CALLER_NOT_ALLOWED.*the caller orders lacks/);

  const password = readFileSync(join(directory, "secrets/redis-admin.password"), "utf8").trim();
  const admin = new Redis({ host: "127.0.0.1", port: redisPort, username: "admin", password });
  expect(await admin.acl("USERS")).toEqual(["admin", "coatcheck", "default"]);
  const [, backlog] = await admin.config("GET", "repl-backlog-size");
  const [, memory] = await admin.config("GET", "maxmemory");
  expect(Number(backlog) / Number(memory)).toBeCloseTo(0.01, 3);
  admin.disconnect();
});
