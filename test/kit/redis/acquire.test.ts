import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";

import { expect, it } from "vitest";

import { deployment } from "../deployment/vitest.ts";
import { Child, ROOT } from "../process/child.ts";
import { MockEngine } from "./mock-engine.ts";

interface Run {
  readonly engine: MockEngine;
  /** Its `exited` also waits for the keeper, which shares its standard error. */
  readonly child: Child;
  /** Signals the process group, as a terminal does, and waits only for its leader. */
  readonly interrupt: (signal: NodeJS.Signals) => Promise<void>;
}

async function startRun(variables: NodeJS.ProcessEnv = {}): Promise<Run> {
  const engine = new MockEngine((await deployment.startRedis()).port);
  deployment.defer(engine.close.bind(engine));
  const DOCKER_HOST = await engine.listen();
  const leader = spawn(process.execPath, ["test/kit/redis/acquire-process.ts"], {
    cwd: ROOT,
    // The user's variables and home directory could select a real engine.
    env: { PATH: process.env["PATH"], HOME: deployment.folder(), DOCKER_HOST, ...variables },
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: true,
  });
  const child = deployment.adopt(new Child(leader, "The test run"));
  async function interrupt(signal: NodeJS.Signals): Promise<void> {
    process.kill(-child.pid, signal);
    await once(leader, "exit");
  }
  return { engine, child, interrupt };
}

it("starts only Compose's Redis image, on loopback, and removes it on release", async () => {
  const { engine, child } = await startRun();
  const [, image] =
    /image: (redis:.+)/.exec(readFileSync(`${ROOT}docker-compose.yml`, "utf8")) ?? [];

  child.send({});

  expect(await child.exited).toMatchObject({ code: 0 });
  expect(child.stdout).toContain(`, container of ${String(image)}\n`);
  expect(engine.created.map(({ Image, HostConfig }) => [Image, HostConfig.PortBindings])).toEqual([
    [image, { "6379/tcp": [{ HostIp: "127.0.0.1", HostPort: "0" }] }],
  ]);
  expect([...engine.resources]).toEqual([]);
});

it.each(["SIGINT", "SIGTERM", "SIGKILL"] as const)(
  "removes the container and its volume after %s",
  async (signal) => {
    const { engine, child, interrupt } = await startRun();
    await child.waitForLine(/, container of/);
    expect([...engine.resources]).toEqual(["container", "volume"]);

    await interrupt(signal);
    await child.exited;

    expect([...engine.resources]).toEqual([]);
  },
);

it.each(["create", "start", "logs"])(
  "removes them after Ctrl-C during the %s request",
  async (step) => {
    const { engine, child, interrupt } = await startRun();

    engine.onRequest = async (route): Promise<void> => {
      if (route.endsWith(step)) await interrupt("SIGINT");
    };
    await child.exited;

    expect(engine.created).toHaveLength(1);
    expect([...engine.resources]).toEqual([]);
  },
);

it.each(["create", "start"])(
  "leaves nothing, and uses a local server, if %s fails",
  async (step) => {
    const { engine, child } = await startRun();
    engine.onRequest = (route): void => {
      if (route.endsWith(step)) throw new Error("disk full");
    };

    child.send({});
    await child.exited;

    expect(child.stdout).toMatch(/no container.*disk full.*\n.*redis-server on port/);
    expect(child.stderr).not.toContain("Error");
    expect([...engine.resources]).toEqual([]);
  },
);

it("uses a local server if the engine publishes its ports on another address", async () => {
  const { engine, child } = await startRun({ TESTCONTAINERS_HOST_OVERRIDE: "127.0.0.2" });
  engine.onRequest = (route): void => {
    if (route !== "GET /info") throw new Error(`unexpected ${route}`);
  };

  child.send({});
  await child.exited;

  expect(child.stdout).toMatch(/publishes ports on 127\.0\.0\.2.*\n.*redis-server on port/);
});
