// P-31: a connection that several channels share must outlive each of them.

import { promises as dns } from "node:dns";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { ScheduledChannel } from "#client/transport/scheduled-channel.ts";
import { systemClock } from "@coatcheck/client";
import { beforeAll, expect, it, vi } from "vitest";

import { deployment } from "../../kit/deployment/vitest.ts";
import { ROOT, startProcess } from "../../kit/process/child.ts";
import { compile, createRoot, createTemporaryFolder } from "../../kit/process/compile.ts";
import { freePort } from "../../kit/process/free-port.ts";
import { eventually } from "../../kit/time/eventually.ts";

/** Two clients connect, and the first closes. The second then keeps making calls. */
const PROGRAM = `
  const [target, ...copies] = process.argv.slice(2);
  const clients = [];
  for (const copy of copies) {
    const { createSessionClient } = await import(\`./\${copy}/dist/index.js\`);
    clients.push(createSessionClient({ target, credentials: "plaintext", tenantId: "acme", clientName: copy }));
    await clients.at(-1).create();
  }
  await clients[0].close();
  setInterval(async () => console.log(await clients[1].create().then(() => "served", () => "failed")), 50);`;

const folder = createRoot(createTemporaryFolder("copies"));

beforeAll(() => {
  for (const [copy, workspace] of Object.entries({ proto: "proto", a: "client", b: "client" })) {
    compile(`${ROOT}${workspace}/src`, join(folder, copy, "dist"));
    cpSync(`${ROOT}${workspace}/package.json`, join(folder, copy, "package.json"));
  }
  writeFileSync(join(folder, "main.mjs"), PROGRAM);
});

it.each([
  { name: "one copy of the SDK", copies: ["a", "a"], connections: 1 },
  { name: "two copies of the SDK", copies: ["a", "b"], connections: 2 },
])("a client recovers after another has closed, with $name", async ({ copies, connections }) => {
  const listen = { host: "127.0.0.1", port: await freePort() };
  const authority = await deployment.startAuthority({ listen });
  const path = await deployment.startProxy(authority);
  const args = [join(folder, "main.mjs"), path.address, ...copies];
  const service = deployment.adopt(startProcess(process.execPath, args, {}));
  await service.waitForLine(/^served$/);
  const { acceptedCount } = path;

  await authority.close();
  await service.waitForLine(/^failed$/);
  await deployment.startAuthority({ listen });

  await eventually(() => /failed\nserved\n(?:served\n)+$/.test(service.stdout));
  expect(acceptedCount).toBe(connections);
});

it("a client keeps its connection through a DNS refresh, and recovers from a later restart", async () => {
  const lookup = vi.spyOn(dns, "lookup");
  lookup.mockResolvedValue([{ address: "127.0.0.1", family: 4 }] as never);
  // Deferred first, so that the client stops before the mock does.
  deployment.defer(lookup.mockRestore.bind(lookup));
  const listen = { host: "127.0.0.1", port: await freePort() };
  const authority = await deployment.startAuthority({ listen });
  const path = await deployment.startProxy(authority);
  let skippedMs = 0;
  const clock = { ...systemClock, monotonicMs: () => systemClock.monotonicMs() + skippedMs };
  const client = deployment.sdk(`dns:///authority.test:${path.port}`, { clock, batching: false });
  await client.create();
  const closed = vi.spyOn(ScheduledChannel.prototype, "close");
  deployment.defer(closed.mockRestore.bind(closed));

  skippedMs = 25_000;
  await client.create();
  await eventually(() => closed.mock.calls.length > 0);
  await client.create();
  expect([lookup.mock.calls.length, path.acceptedCount]).toEqual([2, 1]);

  await authority.close();
  await deployment.startAuthority({ listen });

  expect(await eventually(() => client.create({ subject: "ada" }))).toMatchObject({
    session: { subject: "ada" },
  });
});
