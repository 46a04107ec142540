import { join } from "node:path";

import { describe, expect, it } from "vitest";

import { startEdgeDeployment } from "../../api/edge/deployment.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { python } from "../../kit/reverse-proxies/programs.ts";
import { PYTHON_ENV } from "./backend.ts";

const ANY_PORT = { host: "127.0.0.1", port: 0 };

async function run(command: string, ...args: string[]): Promise<string> {
  const child = startProcess(command, args, { env: PYTHON_ENV });
  expect((await child.exited).code, child.stderr).toBe(0);
  return child.stdout;
}

async function envoyClient(...args: string[]): Promise<unknown> {
  return JSON.parse(await run(python(), "test/external/proxies/envoy_client.py", ...args));
}

function including(...items: unknown[]): unknown {
  return expect.arrayContaining(items);
}

function header(key: string, value: string, appendAction = "OVERWRITE_IF_EXISTS_OR_ADD"): object {
  return { header: { key, value }, appendAction };
}

describe("a client from Envoy's own definitions", () => {
  it("has each of the edge's fields with the same name, number and type", async () => {
    const ours = join((await startEdgeDeployment()).folder, "ours.binpb");
    const config = JSON.stringify({ version: "v2", modules: [{ path: "server/edge/proto" }] });

    await run(`${ROOT}node_modules/.bin/buf`, "build", "--config", config, "--output", ours);

    expect(await envoyClient("compare", ours)).toEqual({ compared: 43, different: [] });
  });

  it("can call the edge and decode each kind of response", async () => {
    const { edge, logIn } = await startEdgeDeployment(
      {},
      { listen: { grpc: ANY_PORT, metrics: ANY_PORT } },
    );
    const token = await logIn({
      subject: "ada",
      policy: "bound",
      device: { ipAddress: "192.0.2.1" },
    });
    function request({ rule = "user", host = "shop.example", address = "192.0.2.1" }): string {
      const headers = { cookie: `__Host-session=${token}`, origin: "https://shop.example" };
      const source = { address: { socketAddress: { address } } };
      const http = { method: "POST", path: "/", host, headers };
      return JSON.stringify({
        attributes: { source, request: { http }, contextExtensions: { rule } },
      });
    }
    const requests = [{}, { host: "other.example" }, { rule: "none" }, { address: "192.0.2.2" }];

    expect(
      await envoyClient("check", edge.addresses.grpc ?? "", ...requests.map(request)),
    ).toMatchObject([
      {
        okResponse: {
          headers: including(header("x-session-subject", "ada")),
          headersToRemove: including("x-session-actor"),
          responseHeadersToAdd: [header("cache-control", "no-store", "ADD_IF_ABSENT")],
        },
      },
      {
        status: { code: 7 },
        deniedResponse: {
          status: { code: "Forbidden" },
          body: '{"code":"cross-origin","message":"The request came from another site."}',
        },
      },
      {
        status: { code: 14 },
        deniedResponse: {
          status: { code: "ServiceUnavailable" },
          headers: including(header("retry-after", "1")),
        },
      },
      { status: { code: 16 }, deniedResponse: { status: { code: "Unauthorized" } } },
    ]);
  });
});

describe("the Python verifier", () => {
  it("applies the same rules as the TypeScript verifier", async () => {
    await run(python(), "test/external/proxies/verifier_rules.py");
  });
});
