// Tests the private interfaces whose loss would cost only speed or logs.

import { once } from "node:events";
import { connect, createServer, type ServerHttp2Session } from "node:http2";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";

import { nativeHandleOf } from "#server/transport/internals/node-streams.ts";
import { expect, it, onTestFinished } from "vitest";

import { startProcess } from "../../../kit/process/child.ts";

it("the native handle pauses and resumes the reading of an HTTP/2 session", async () => {
  const server = createServer((_request, response) => response.end()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  onTestFinished(() => {
    client.destroy();
    server.close();
  });
  const [session] = (await once(server, "session")) as [ServerHttp2Session];
  await once(client.request().resume(), "close");
  const handle = nativeHandleOf(session.socket);

  handle?.readStop?.();
  const response = once(client.request().resume(), "close").then(() => "served");
  expect(await Promise.race([response, sleep(200, "paused")])).toBe("paused");

  handle?.readStart?.();
  expect(await response).toBe("served");
});

it("a redirected console also redirects earlier copies of its methods", async () => {
  const program = `import { redirectConsole } from "#server/transport/internals/node-streams.ts";
    const { log, error } = console;
    redirectConsole(process.stderr, process.stdout);
    log("logged");
    error("failed");`;
  const flags = ["--input-type=module"];
  const child = startProcess(process.execPath, [...flags, "--eval", program]);
  await child.exited;

  expect(child.stdout).toBe("failed\n");
  expect(child.stderr).toContain("logged\n");
});
