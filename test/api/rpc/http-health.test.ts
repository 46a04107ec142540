import { once } from "node:events";
import { connect, type Socket } from "node:net";

import { createMemoryStore } from "#server/store/memory/memory-store.ts";
import { describe, expect, it } from "vitest";

import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { boundStore } from "../../kit/store/wrapped-store.ts";
import { eventually } from "../../kit/time/eventually.ts";

const ANY_PORT = { host: "127.0.0.1", port: 0 };

type Environment = Readonly<Record<string, string | undefined>>;

async function get(address: string | undefined, path: string): Promise<string> {
  const response = await fetch(`http://${String(address)}${path}`);
  return `${response.status} ${(await response.text()).trim()}`;
}

async function runCheck(env: Environment, ...args: string[]): Promise<string> {
  const check = deployment.startChild("server/src/cli/health.ts", { args, env });
  return `${String((await check.exited).code)} ${check.stdout.trim()}`;
}

describe("the HTTP health endpoints", () => {
  it("are live but not ready while the store starts and while the instance stops", async () => {
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    const responses: string[][] = [];
    async function probe(): Promise<void> {
      responses.push([await get(address, "/livez"), await get(address, "/readyz")]);
    }
    const authority = await deployment.startAuthority({
      healthListen: { host: "127.0.0.1", port },
      createStore: (options) => ({
        ...boundStore(createMemoryStore(options)),
        start: probe,
        close: probe,
      }),
    });
    await eventually(() => authority.isReady);
    await probe();
    await authority.drain();

    expect(responses).toEqual([
      ["200 ok", "503 starting"],
      ["200 ok", "200 ok"],
      ["200 ok", "503 draining"],
    ]);
    await expect(get(address, "/livez")).rejects.toThrow();
  });

  it("are not ready while Redis does not respond", async () => {
    const redis = await deployment.startRedis();
    const address = `127.0.0.1:${await freePort()}`;
    const env = {
      // Use the default store_wait_max.
      COATCHECK_CONFIG: undefined,
      COATCHECK_LISTEN: "127.0.0.1:0",
      COATCHECK_HEALTH_LISTEN: address,
      COATCHECK_REDIS_URL: redis.url,
      COATCHECK_DANGEROUS_REDIS: "1",
    };
    await deployment.startAuthorityProcess({ env });

    redis.pause();
    await eventually(async () => (await get(address, "/readyz")).startsWith("503"));

    expect(await get(address, "/readyz")).toBe("503 the store is unavailable");
    expect(await runCheck(env)).toBe('1 {"status":"NOT_SERVING"}');
    expect(await runCheck(env, "liveness")).toBe('0 {"status":"SERVING"}');
    redis.resume();
    await eventually(async () => (await get(address, "/readyz")) === "200 ok");
  });

  it("serve nothing else, and name a port that is in use", async () => {
    const authority = await deployment.startAuthority({ healthListen: ANY_PORT });
    const healthListen = { host: "127.0.0.1", port: authority.port };

    expect(await get(authority.healthAddress, "/metrics")).toBe("404 ");
    await expect(deployment.startAuthority({ healthListen })).rejects.toThrow(
      `Cannot serve health checks on ${authority.address}: the port is already in use (EADDRINUSE); choose another address in COATCHECK_HEALTH_LISTEN`,
    );
  });

  it.each([
    ["healthAddress", "/livez", 128],
    ["metricsAddress", "/metrics", 16],
  ] as const)("close idle connections to %s to admit a request", async (name, path, limit) => {
    const authority = await deployment.startAuthority({
      healthListen: ANY_PORT,
      metricsListen: ANY_PORT,
    });
    const idle: Socket[] = [];
    while (idle.length < limit + 10) {
      const socket = connect(Number(authority[name]?.split(":")[1]), "127.0.0.1");
      idle.push(socket.on("error", () => undefined));
      await once(socket, "connect");
    }

    expect(await get(authority[name], path)).toMatch(/^200/);
    await eventually(() => idle.slice(0, 11).every((socket) => socket.closed));
  });
});

describe("the container's health check", () => {
  const ca = suiteDeployment().certificateAuthority();
  const server = ca.issue({ names: "IP:127.0.0.1", isServerOnly: true });
  const mutualTls = {
    COATCHECK_TLS_CERT: server.certPath,
    COATCHECK_TLS_KEY: server.keyPath,
    COATCHECK_TLS_CLIENT_CA: ca.path,
  };

  it("checks readiness under mutual TLS over HTTP, and otherwise names the variable", async () => {
    const grpcOnly = { ...mutualTls, COATCHECK_LISTEN: `127.0.0.1:${await freePort()}` };
    const env = { ...grpcOnly, COATCHECK_HEALTH_LISTEN: String(await freePort()) };
    await deployment.startAuthorityProcess({ env });

    expect(await runCheck(env)).toBe('0 {"status":"SERVING"}');
    expect(await runCheck(grpcOnly)).toMatch(/^1 .*Set COATCHECK_HEALTH_LISTEN/s);
  });

  it("checks over gRPC if COATCHECK_HEALTH_LISTEN is off", async () => {
    const env = {
      COATCHECK_LISTEN: `127.0.0.1:${await freePort()}`,
      COATCHECK_HEALTH_LISTEN: "off",
    };
    await deployment.startAuthorityProcess({ env });

    expect(await runCheck(env)).toMatch(/^0 .*SERVING/);
  });

  it.each([
    ["plaintext", {}],
    ["mutual TLS", mutualTls],
  ])("distinguishes a live process from a frozen or ended one, by %s handshake", async (_, tls) => {
    const env = { ...tls, COATCHECK_LISTEN: `127.0.0.1:${await freePort()}` };
    const { child } = await deployment.startAuthorityProcess({ env });

    expect(await runCheck(env, "liveness")).toBe('0 {"status":"SERVING"}');
    child.pause();
    expect(await runCheck(env, "liveness")).toMatch(/^1 The authority did not respond/);
    await child.kill();
    expect(await runCheck(env, "liveness")).toMatch(/^1 .*ECONNREFUSED/);
  });
});
