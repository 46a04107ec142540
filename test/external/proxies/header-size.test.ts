// The longest signed session, its token and 2 KiB of other headers pass proxies and Node's servers
// with their default limits. `foreign/services.test.ts` has the servers of Go and Python.

import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { bind } from "#server/transport/bind.ts";
import { type handleUnaryCall, Server, ServerCredentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { startSidecar } from "../../api/edge/sidecar.ts";
import { countCalls } from "../../kit/deployment/delegation.ts";
import { AUDIENCES, largestHeaders } from "../../kit/deployment/largest-headers.ts";
import { startSigning } from "../../kit/deployment/signed-sessions.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { METHOD, same, statusesOf } from "../../kit/network/grpc-metadata.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { startGrpcProxy } from "../../kit/reverse-proxies/grpc-proxy.ts";
import { launch, startProxy } from "../../kit/reverse-proxies/start-proxy.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { ALL_PROXIES, send, startHttpServer } from "./backend.ts";

const SAMPLES = [
  ...ALL_PROXIES.map((name) => ({ title: name, name, edit: String })),
  {
    title: "nginx without its larger response buffers",
    name: "nginx" as const,
    edit: (sample: string) => sample.replaceAll(/proxy_buffer(?:s|_size) .*;/g, ""),
  },
];

describe.each(AUDIENCES)("the largest headers for an audience of $names names", ({ audience }) => {
  it.for(SAMPLES)("pass the sample for $title and the edge, without a call", async (sample) => {
    const sidecar = await startSidecar({ rules: { user: { accept_delegation: true } } });
    const { http = "", grpc = "" } = sidecar.edge.addresses;
    const scope = { folder: deployment.folder(), defer: deployment.defer.bind(deployment) };
    const { port } = await startProxy(scope, sample.name, {
      http: Number(http.split(":")[1]),
      grpc: Number(grpc.split(":")[1]),
      service: await startEcho(),
      edit: sample.edit,
    });
    const { headers } = await largestHeaders(sidecar, audience);
    const calls = await countCalls(sidecar.authority);

    const { verdict, json } = await send(port, "/", { headers });

    expect(verdict).toBe("200");
    expect(json).toMatchObject({ ...headers, "x-session-subject": "ada" });
    expect(await countCalls(sidecar.authority)).toBe(calls);
  });

  it("pass HAProxy over HTTP/1.1", async () => {
    const { headers } = await largestHeaders(await startSigning(), audience);
    const [port, file] = [await freePort(), join(deployment.folder(), "haproxy.cfg")];
    writeFileSync(
      file,
      `global
        maxconn 1000
      listen service
        mode http
        bind 127.0.0.1:${port}
        server echo 127.0.0.1:${await startEcho()}\n`,
    );
    deployment.adopt(launch("HAProxy", file, port));
    await eventually(() => send(port, "/"));

    expect((await send(port, "/", { headers })).json).toMatchObject(headers);
  });

  it.for([...ALL_PROXIES, "HAProxy"] as const)("pass %s as metadata of grpc-js", async (name) => {
    const { headers } = await largestHeaders(await startSigning(), audience);
    const service = await startGrpcService();

    // A later call may refer to the headers of an earlier one.
    expect(await statusesOf(await startGrpcProxy(name, [service]), headers, 3)).toEqual(["OK"]);
    expect(service.received).toMatchObject([headers, headers, headers]);
  });
});

async function startEcho(): Promise<number> {
  return await startHttpServer(({ headers }, response) => response.end(JSON.stringify(headers)));
}

async function startGrpcService() {
  const [server, received] = [new Server(), [] as object[]];
  function respond(...[{ metadata, request }, reply]: Parameters<handleUnaryCall<Buffer, Buffer>>) {
    received.push(metadata.getMap());
    reply(null, request);
  }
  server.register(METHOD, respond, same, same, "unary");
  const anyPort = { host: "127.0.0.1", port: 0 };
  const { address } = await bind(server, anyPort, ServerCredentials.createInsecure());
  deployment.defer(() => {
    server.forceShutdown();
  });
  return { port: Number(address.split(":")[1]), received };
}
