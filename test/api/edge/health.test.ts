import { writeFileSync } from "node:fs";

import { AdminServiceClient, SetIncidentModeRequest } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { describe, expect, it } from "vitest";

import { bearer, callersSection, newServiceKey } from "../../kit/deployment/callers.ts";
import { LONG_TIMING, PRODUCTION_TIMING } from "../../kit/deployment/timing.ts";
import { deployment } from "../../kit/deployment/vitest.ts";
import { eventually } from "../../kit/time/eventually.ts";
import { outcomeOf, scrape, startEdgeDeployment } from "./deployment.ts";

const KEY = newServiceKey();
const ANY = { host: "127.0.0.1", port: 0 };
const listen = { http: ANY, metrics: ANY, health: ANY };

async function get(address: string | undefined, path: string): Promise<string> {
  const response = await fetch(`http://${address ?? ""}${path}`);
  return `${response.status} ${await response.text()}`.trim();
}

/** Starts an edge with a service key, and an authority with a short bound, so that Syncs are frequent. */
async function startWithServiceKey() {
  const roles = ["validator", "admin"];
  const file = deployment.configurationFile(
    callersSection([{ name: "edge", roles, tenants: "*", key: KEY }]),
  );
  const authority = await deployment.startAuthority({
    configurationPath: file.path,
    ...PRODUCTION_TIMING.authority,
  });
  const tcpProxy = await deployment.startProxy(authority);
  const keyPath = `${file.path}.key`;
  writeFileSync(keyPath, KEY);
  const connection = {
    target: tcpProxy.address,
    credentials: "plaintext",
    serviceKeyFile: keyPath,
    ...LONG_TIMING.client,
  } as const;
  const setup = await startEdgeDeployment({}, { listen, authority: connection });
  async function untilReadiness(expected: RegExp): Promise<void> {
    await eventually(async () => {
      expect(await get(setup.edge.addresses.health, "/readyz")).toMatch(expected);
      return true;
    });
  }
  return { ...setup, authority, line: tcpProxy, keyPath, untilReadiness };
}

describe("the edge's health endpoints", () => {
  it("report an unreachable authority on /readyz only, until it is back", async () => {
    const { edge, line: tcpProxy, untilReadiness } = await startWithServiceKey();
    const { http, health } = edge.addresses;
    expect(await get(http, "/readyz")).toBe("200 ok");

    tcpProxy.cut();

    await untilReadiness(/^503 cannot validate sessions: connect/);
    expect(await get(http, "/readyz")).toMatch(/^503 /);
    expect([await get(http, "/livez"), await get(health, "/livez")]).toEqual(["200 ok", "200 ok"]);
    expect(await get(http, "/healthz")).toBe("200");
    tcpProxy.heal();
    await untilReadiness(/^200 ok/);
  });

  it("report a refused service key, until its file is corrected", async () => {
    const { keyPath, untilReadiness } = await startWithServiceKey();

    writeFileSync(keyPath, newServiceKey());
    await untilReadiness(/^503 cannot validate sessions: caller-unknown/);

    writeFileSync(keyPath, KEY);
    await untilReadiness(/^200 ok/);
  });

  it("stay ready while incident mode has stopped caching", async () => {
    const { edge, authority, clock, untilReadiness } = await startWithServiceKey();
    const admin = deployment.use(
      new AdminServiceClient(authority.address, credentials.createInsecure()),
    );
    const mode = SetIncidentModeRequest.create({
      stopCaching: true,
      lasts: { seconds: 600n },
      note: "drill",
      requestId: "a".repeat(32),
    });
    expect(await new Promise((done) => admin.setIncidentMode(mode, bearer(KEY), done))).toBeNull();
    await eventually(async () => (await scrape(edge)).includes('state{state="fresh"} 0'));

    // Only a Sync that succeeds during the incident can now make the edge ready.
    clock.shiftMs += 60_000;

    await untilReadiness(/^200 ok/);
    expect(await scrape(edge)).toContain('state{state="fresh"} 0');
  });

  it("report a drain while a request in flight finishes", async () => {
    const { edge, tcpProxy, auth, logIn } = await startEdgeDeployment({}, { listen });
    const token = await logIn();
    tcpProxy.stall("both");
    const request = outcomeOf(auth("user", token));
    await eventually(async () => /in_flight\S* 1/.test(await scrape(edge)));

    const closed = edge.close();

    expect(await get(edge.addresses.health, "/readyz")).toBe("503 shutting down");
    expect(await get(edge.addresses.health, "/livez")).toBe("200 ok");
    tcpProxy.heal();
    expect(await request).toBe("200 ada");
    await closed;
  });

  it("are all that --health serves", async () => {
    const { edge } = await startEdgeDeployment({}, { listen });
    const large = { method: "POST", body: Buffer.alloc(2 * 1024 * 1024) };

    expect(await get(edge.addresses.health, "/v1/me/public")).toBe("404");
    expect((await fetch(`http://${edge.addresses.health ?? ""}/livez`, large)).status).toBe(413);
  });
});
