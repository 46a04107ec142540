import { createSessionClient } from "#client/session-client.ts";
import { describe, expect, it } from "vitest";

import { createClientOn } from "../../kit/clients/on-transport.ts";
import { ManualClock } from "../../kit/time/manual-clock.ts";
import { SESSION_ID, TOKEN, validReply } from "./support/client-harness.ts";
import { FakeTransport } from "./support/fake-transport.ts";
import { session } from "./support/fixtures.ts";

const OPTIONS = { target: "x", clientName: "test", tenantIds: ["acme", "globex"] };

describe("a client of several tenants", () => {
  it.each([
    { tenantId: "acme" },
    { tenantIds: [] },
    { tenantIds: ["acme", ""] },
    { tenantIds: Array.from({ length: 65 }, (_, index) => `t${index}`) },
  ])("requires 1 to 64 tenantIds and no tenantId: %#", (options) => {
    expect(() => createSessionClient({ ...OPTIONS, ...options })).toThrow(/tenantIds/);
  });

  it("requires each call to name one of its configured tenants", async () => {
    const transport = new FakeTransport();
    await using client = createClientOn(transport, { ...OPTIONS, clock: new ManualClock() });

    await expect(client.validate(undefined)).rejects.toThrow(TypeError);
    await expect(client.create({ subject: "ada" })).rejects.toThrow(TypeError);
    await expect(client.revokeTenant()).rejects.toThrow(TypeError);
    expect(() => client.follow(TOKEN)).toThrow(TypeError);
    expect(() => client.tenant("initech")).toThrow(TypeError);
    expect(() => client.peek(TOKEN, { tenantId: "initech" })).toThrow(TypeError);
    expect(() => client.tenant("acme").peek(TOKEN, { tenantId: "globex" })).toThrow(TypeError);
  });

  it("reports touches and refusals under their session's tenant", async () => {
    const transport = new FakeTransport();
    const client = createClientOn(transport, { ...OPTIONS, clock: new ManualClock() });
    const results = [1, 3].map((minAal) =>
      client.validateAnyTenant(TOKEN, { requirements: { minAal } }),
    );
    transport.lastValidation.reply.resolve(
      validReply({ session: session({ sessionId: SESSION_ID, tenantId: "globex" }) }),
    );
    await Promise.all(results);
    await client.close();

    expect(transport.touches).toMatchObject([[{ tenantId: "globex" }]]);
    expect(transport.reports).toMatchObject([{ tenantId: "globex" }]);
  });
});
