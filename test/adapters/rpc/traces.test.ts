import { createClient } from "@connectrpc/connect";
import { createGrpcTransport } from "@connectrpc/connect-node";
import { beforeAll, describe, expect, it } from "vitest";

import { suiteDeployment } from "../../kit/deployment/vitest.ts";
import { Account } from "../web/frameworks/connect-service.ts";
import type { TraceReport } from "./traces-process.ts";

const TRACE_ID = "a".repeat(32);
const CALLER = `${TRACE_ID}-${"b".repeat(16)}`;
const SAMPLED = { traceparent: `00-${CALLER}-01` };

const deployment = suiteDeployment();
const ports: Record<string, string | undefined> = {};
let authorization: string;

beforeAll(async () => {
  const { address } = await deployment.startAuthority();
  const { token } = await deployment.sdk(address).create({ subject: "ada", aal: 1 });
  authorization = `Bearer ${token.reveal()}`;
  const child = deployment.startChild("test/adapters/rpc/traces-process.ts", { args: [address] });
  [, ports["grpc-js"], ports["Connect"]] = await child.waitForLine(/^ports (\d+) (\d+)$/);
});

function clientOf(server: string) {
  const baseUrl = `http://127.0.0.1:${ports[server]}`;
  return createClient(Account, createGrpcTransport({ baseUrl }));
}

describe.for(["grpc-js", "Connect"])("the cache misses of the %s interceptor", (server) => {
  async function feed(sent: Record<string, string>): Promise<TraceReport> {
    const headers = { authorization, ...sent };
    let json = "";
    for await (const { value } of clientOf(server).feed({}, { headers })) json += value;
    return JSON.parse(json) as TraceReport;
  }

  it("are spans of the caller, and leave the handler's context as it is", async () => {
    const { parents, active } = await feed(SAMPLED);

    // The checks of the token, of the rule, and after the request's message.
    expect(parents).toEqual([CALLER, CALLER, CALLER]);
    expect(active).not.toBe(CALLER);
    expect(active?.split("-")[0]).toBe(server === "grpc-js" ? TRACE_ID : undefined);
  });

  it("have no span if the caller's trace is missing, unsampled or malformed", async () => {
    for (const sent of [{}, { traceparent: `00-${CALLER}-00` }, { traceparent: "00-x" }])
      expect((await feed(sent)).parents).toEqual([]);
  });
});

it("a cache miss stays under the span of an earlier interceptor", async () => {
  const headers = { authorization, ...SAMPLED, "own-span": "1" };

  const { value } = await clientOf("Connect").me({}, { headers });

  const { parents, active } = JSON.parse(value) as TraceReport;
  expect(parents).toEqual([active, active]);
});
