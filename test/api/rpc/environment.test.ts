import type { Authority } from "#server/authority/create-authority.ts";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import type { TcpProxy } from "../../kit/network/tcp-proxy.ts";
import { startChild } from "../../kit/process/child.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { runCli } from "../../kit/process/run-cli.ts";
import { startOtlpReceiver } from "../../kit/telemetry/otlp-receiver.ts";

// Environment variables that the platform sets, and that are not meant for Coatcheck.

describe("a proxy named in environment variables", () => {
  const NAMES = ["http_proxy", "https_proxy", "grpc_proxy", "HTTP_PROXY", "HTTPS_PROXY"];
  let authority: Authority;
  let proxy: TcpProxy;
  let env: Record<string, string>;

  beforeEach(async () => {
    authority = await deployment.startAuthority();
    proxy = await deployment.startProxy(authority);
    proxy.cut();
    env = Object.fromEntries(NAMES.map((name) => [name, `http://${proxy.address}`]));
  });

  afterEach(() => {
    vi.unstubAllEnvs();
  });

  it("gets no call of the SDK, and so no token", async () => {
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    const service = deployment.sdk(authority);

    await service.ready({ signal: AbortSignal.timeout(60_000) });
    const { token } = await service.create({ subject: "alice" });

    expect((await service.validate(token)).kind).toBe("valid");
    expect(proxy.acceptedCount).toBe(0);
  });

  it("gets no call of the operator's command, and so no service key", async () => {
    const result = await runCli(["--target", authority.address, "stats"], {
      ...env,
      COATCHECK_SERVICE_KEY: "a key that is at least forty-three characters",
    });

    expect([result.code, result.stderr, proxy.acceptedCount]).toEqual([0, "", 0]);
  });

  it("gets no request from the container's health check", async () => {
    const check = deployment.startChild("server/src/cli/health.ts", {
      args: ["", authority.address],
      env,
    });

    expect(await check.exited, check.stdout).toMatchObject({ code: 0 });
    expect(proxy.acceptedCount).toBe(0);
  });

  it.each(["http/protobuf", "http/json"])("gets no OTLP export over %s", async (protocol) => {
    await using receiver = await startOtlpReceiver(protocol);
    const { child, api } = await deployment.startAuthorityProcess({
      env: { ...env, ...receiver.env, no_proxy: "", NO_PROXY: "" },
    });
    await api.create({ subject: "ada" });
    api.close();

    // The authority flushes both signals when it stops.
    await child.kill("SIGTERM");

    expect(proxy.acceptedCount).toBe(0);
    expect(receiver.spans()).not.toEqual([]);
    expect(receiver.exports.some(({ resourceMetrics }) => resourceMetrics)).toBe(true);
  });
});

describe("a Kubernetes Service named coatcheck", () => {
  it("breaks neither the authority's start-up nor its health check", async () => {
    const env = {
      COATCHECK_LISTEN: `127.0.0.1:${await freePort()}`,
      COATCHECK_SERVICE_HOST: "10.3.104.46",
      COATCHECK_SERVICE_PORT: "7443",
      COATCHECK_SERVICE_PORT_GRPC: "7443",
      COATCHECK_PORT: "tcp://10.3.104.46:7443",
      COATCHECK_PORT_7443_TCP: "tcp://10.3.104.46:7443",
      COATCHECK_PORT_7443_TCP_PROTO: "tcp",
      COATCHECK_PORT_7443_TCP_PORT: "7443",
      COATCHECK_PORT_7443_TCP_ADDR: "10.3.104.46",
    };
    const child = deployment.startChild("server/src/main.ts", { env });
    await child.waitForLine(/coatcheck serve/);

    // The health check gets no port argument, so it must use the authority's listen address.
    const check = deployment.startChild("server/src/cli/health.ts", { env });

    expect(await check.exited, check.stdout).toMatchObject({ code: 0 });
  });
});

it("an error at start-up has no token and no control character of a variable", async () => {
  const token = `cc1_${"0".repeat(73)}`;
  const env = { [`COATCHECK_\u001b[2J\u202e${token}`]: "1" };
  const child = startChild("server/src/main.ts", { env });

  expect(await child.exited).toMatchObject({ code: 2 });
  expect(child.stderr).toContain(
    "Unknown environment variable COATCHECK_\u00b7[2J\u00b7[redacted]. ",
  );
});

it("does not print an excess argument, which may be a service key", async () => {
  const { code, stderr } = await runCli(["stats", "hunter2"]);

  expect(code).toBe(2);
  expect(stderr).toContain("Expected 0 arguments but got 1.");
  expect(stderr).not.toContain("hunter2");
});

describe("a Redis URL in the wrong place", () => {
  const url = "redis://app:s3c/r@e t@127.0.0.1:1";

  it.each([
    ["an unknown option", ["doctor", `--redis-url=${url}`], {}],
    ["an unknown command", [url], {}],
    ["the configuration's path", ["serve"], { COATCHECK_CONFIG: url }],
    ["the path of the edge's rules", ["edge", url], {}],
  ])("is printed without its login if it is %s", async (_name, args, env) => {
    const child = startChild("server/src/cli/coatcheck.ts", { args, env });

    expect(await child.exited).toMatchObject({ code: 2 });
    expect(child.stderr).toContain("redis://[redacted]@127.0.0.1:1");
    expect(child.stderr).not.toContain("s3c");
  });
});

it.each([
  ["a variable", ["serve"], { COATCHECK_CONFIG: "/no\nfile" }],
  ["an argument", ["edge", "/no\nfile"], {}],
])("an error does not print the line break of %s", async (_name, args, env) => {
  const child = startChild("server/src/cli/coatcheck.ts", { args, env });

  expect(await child.exited).toMatchObject({ code: 2 });
  expect(child.stderr).toMatch(/^Cannot use \/no\u00b7file: .*\n$/);
});
