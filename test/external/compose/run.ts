// Runs docker-compose.yml and the tests' Redis container in a Docker engine on this machine. The
// project, image tag and ports are the run's own, so a developer's stack can keep running.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";

import { createSessionClient, type SessionClient } from "@coatcheck/client";

import { ROOT, startProcess } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { onExit } from "../../kit/process/on-exit.ts";
import { print } from "../../kit/process/print.ts";
import { eventually } from "../../kit/time/eventually.ts";

const NAME = `coatcheck-test-${randomUUID().slice(0, 8)}`;
const PORTS = [await freePort(), await freePort()] as const;
const OVERRIDES = `services:
  authority-a: { image: ${NAME}, ports: !override ["127.0.0.1:${PORTS[0]}:7443"] }
  authority-b: { image: ${NAME}, ports: !override ["127.0.0.1:${PORTS[1]}:7443"] }
`;
// With these files named, Compose ignores a developer's .env and docker-compose.override.yml.
const FILES = ["--env-file=/dev/null", "--file=docker-compose.yml", "--file=-"];
const ENV = Object.fromEntries(
  Object.entries(process.env).filter(([name]) => !/^(?:COMPOSE_PROFILES|REDIS_|OTEL_)/.test(name)),
);

requireEngine();
onExit(() => {
  compose("down", "--volumes");
  spawnSync("docker", ["image", "rm", NAME]);
});
try {
  await testStack();
} catch (error) {
  compose("logs", "--tail=50");
  throw error;
}
await testRedisContainer();

function requireEngine(): void {
  for (const args of [["version"], ["compose", "version"]]) {
    const { status, error, stderr } = spawnSync("docker", args, { timeout: 60_000 });
    if (status === 0) continue;
    process.stderr.write(
      "The compose suite needs a running Docker engine, with Compose 2.24.4 or later.\n" +
        `docker ${args.join(" ")}: ${error?.message ?? String(stderr).trim()}\n`,
    );
    process.exit(1);
  }
}

/** Blocks, so that the clean-up after a signal cannot overtake a command that creates containers. */
function compose(...args: string[]): void {
  const { status } = spawnSync("docker", ["compose", `--project-name=${NAME}`, ...FILES, ...args], {
    cwd: ROOT,
    env: ENV,
    input: OVERRIDES,
    stdio: ["pipe", "inherit", "inherit"],
  });
  if (status !== 0) throw new Error(`docker compose ${args.join(" ")} failed in ${NAME}`);
}

async function testStack(): Promise<void> {
  compose("up", "--build", "--wait", "--wait-timeout=120");
  print("ok    up --build starts Redis and two healthy instances");

  const { live, revoked } = await withClients(async (a, b) => {
    const { token } = await a.create({ subject: "ada" });
    const other = await a.create({ subject: "bob" });
    for (const client of [a, b]) assert.equal((await client.validate(token)).kind, "valid");
    await b.revoke({ token }, { reason: "user-logout" });
    await eventually(async () => (await a.validate(token)).kind === "invalid");
    return { live: other.token, revoked: token };
  });
  print("ok    a logout on one instance ends a login from the other");

  compose("down");
  compose("up", "--wait", "--wait-timeout=120");
  await withClients(async (...clients) => {
    for (const client of clients) {
      assert.equal((await client.validate(live)).kind, "valid");
      assert.equal((await client.validate(revoked)).kind, "invalid");
    }
  });
  print("ok    down and up keep the session and the logout");
}

/** Provides a new client, with an empty cache, for each instance. */
async function withClients<T>(use: (a: SessionClient, b: SessionClient) => Promise<T>): Promise<T> {
  const options = { credentials: "plaintext", tenantId: "acme", clientName: "compose" } as const;
  const a = createSessionClient({ ...options, target: `127.0.0.1:${PORTS[0]}` });
  const b = createSessionClient({ ...options, target: `127.0.0.1:${PORTS[1]}` });
  try {
    for (const client of [a, b]) await client.ready({ signal: AbortSignal.timeout(60_000) });
    return await use(a, b);
  } finally {
    await Promise.all([a.close(), b.close()]);
  }
}

async function testRedisContainer(): Promise<void> {
  // `npm test` would first download a redis-server, which this file does not need.
  const vitest = ["node_modules/.bin/vitest", "run", "--config=test/vitest.config.ts"];
  const args = ["--conditions=@coatcheck/source", ...vitest, "store/redis/number-text"];
  const env = { COATCHECK_TEST_REDIS_URL: undefined, COATCHECK_TEST_REDIS_SERVER: undefined };
  const tests = startProcess(process.execPath, args, { env });
  const { code } = await tests.exited;
  print(tests.stdout + tests.stderr);

  assert.equal(code, 0, "The test file failed");
  // If no container starts, the tests fall back to a local server and still pass.
  assert.match(tests.stdout, /^Redis: .+, container of redis:/m);
  print("ok    a test file runs on a Redis from Testcontainers");
}
