import { AdminServiceClient, SetIncidentModeRequest } from "@coatcheck/proto";
import { credentials } from "@grpc/grpc-js";
import { describe, expect, it, onTestFinished } from "vitest";

import { eventually } from "../../fixtures/eventually.js";
import { BOUND_MS, scrape, startWorld, verdict } from "./world.js";

const ANY = { host: "127.0.0.1", port: 0 };
const listen = { http: ANY, metrics: ANY, health: ANY };

async function get(address: string | undefined, path: string): Promise<string> {
  const response = await fetch(`http://${address ?? ""}${path}`);
  return `${response.status} ${await response.text()}`.trim();
}

describe("the edge's health endpoints", () => {
  it("report an unreachable authority on /readyz only, until it is back", async () => {
    const { edge, line, clock, complaints } = await startWorld({}, { listen });
    const { http, health } = edge.addresses;
    expect([await get(http, "/readyz"), await get(health, "/readyz")]).toEqual([
      "200 ok",
      "200 ok",
    ]);

    line.cut();
    await eventually(() => complaints.length > 0);
    clock.shiftMs += BOUND_MS + 1;

    for (const address of [http, health]) {
      expect(await get(address, "/readyz")).toMatch(/^503 cannot validate sessions: connect/);
      expect(await get(address, "/livez")).toBe("200 ok");
    }
    expect(await get(http, "/healthz")).toBe("200");
    line.heal();
    await eventually(async () => (await get(health, "/readyz")) === "200 ok");
  });

  it("stay ready while incident mode has stopped caching", async () => {
    const { edge, authority, clock, ask, logIn } = await startWorld({}, { listen });
    const admin = new AdminServiceClient(authority.address, credentials.createInsecure());
    onTestFinished(admin.close.bind(admin));
    const mode = {
      stopCaching: true,
      lasts: { seconds: 600n },
      note: "drill",
      requestId: "a".repeat(32),
    };
    const request = SetIncidentModeRequest.create(mode);
    expect(await new Promise((resolve) => admin.setIncidentMode(request, resolve))).toBeNull();

    clock.shiftMs += BOUND_MS + 1;

    await eventually(async () => (await get(edge.addresses.health, "/readyz")) === "200 ok");
    expect(await scrape(edge)).toContain('state{state="fresh"} 0');
    expect(await verdict(ask("user", await logIn()))).toBe("200 ada");
  });

  it("report a drain while a request in flight finishes", async () => {
    const { edge, line, ask, logIn } = await startWorld({}, { listen });
    const token = await logIn();
    line.stall("both");
    const asked = verdict(ask("user", token));
    await eventually(async () => /in_flight\S* 1/.test(await scrape(edge)));

    const closed = edge.close();

    expect(await get(edge.addresses.health, "/readyz")).toBe("503 shutting down");
    expect(await get(edge.addresses.health, "/livez")).toBe("200 ok");
    line.heal();
    expect(await asked).toBe("200 ada");
    await closed;
  });

  it("are all that --health serves", async () => {
    const { edge } = await startWorld({}, { listen });
    const large = { method: "POST", body: Buffer.alloc(2 * 1024 * 1024) };

    expect(await get(edge.addresses.health, "/v1/me/public")).toBe("404");
    expect((await fetch(`http://${edge.addresses.health ?? ""}/livez`, large)).status).toBe(413);
  });
});
