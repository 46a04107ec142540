import { createSessionClient } from "@coatcheck/client";
import { ManualClock, startTestAuthority } from "@coatcheck/server/testing";
import { describe, expect, it, onTestFinished } from "vitest";

import { LONG_TIMING } from "../../kit/deployment/timing.ts";

const MINUTE = 60_000;
const CALLERS = {
  login: { roles: ["issuer", "validator", "revoker"], tenants: ["acme"] },
  orders: { roles: ["validator"], tenants: ["acme"] },
  billing: { roles: ["validator"], tenants: "*" },
} as const;

async function start() {
  const clock = new ManualClock();
  const policies = { default: { idleTimeoutMs: 5 * MINUTE } };
  const authority = await startTestAuthority({ callers: CALLERS, clock, policies });
  onTestFinished(() => authority.close());
  function connect(name: keyof typeof CALLERS, tenantId = "acme") {
    const options = { ...authority.clientOptions(name), ...LONG_TIMING.client };
    const client = createSessionClient({ ...options, tenantId, clock });
    onTestFinished(() => client.close());
    return client;
  }
  const login = connect("login");
  const { token } = await login.create({ subject: "ada" });
  return { authority, clock, connect, login, token };
}

describe("a test authority with callers", () => {
  it("accepts a delegation token only from its audience", async () => {
    const { connect, login, token } = await start();
    const result = await login.delegate(token, { audience: ["billing"] });
    if (result.kind !== "delegated") throw new Error(result.outcome);
    const options = { acceptDelegation: true };

    expect(await connect("billing").validate(result.token, options)).toMatchObject({
      kind: "valid",
    });
    expect(await connect("orders").validate(result.token, options)).toMatchObject({
      kind: "invalid",
      outcome: "not-found",
    });
    await expect(login.delegate(token, { audience: ["biling"] })).rejects.toThrow("audience");
  });

  it("refuses a call without its role", async () => {
    const { connect } = await start();

    await expect(connect("orders").create({ subject: "ada" })).rejects.toMatchObject({
      reason: "caller-not-allowed",
    });
  });

  it("refuses a call for another tenant", async () => {
    const { connect } = await start();

    await expect(connect("login", "globex").create({ subject: "ada" })).rejects.toMatchObject({
      reason: "caller-not-allowed",
    });
  });

  it("refuses a client that has only a caller's name", async () => {
    const { authority } = await start();
    await using client = createSessionClient({
      target: authority.address,
      credentials: "plaintext",
      clientName: "login",
      tenantId: "acme",
      ...LONG_TIMING.client,
    });

    await expect(client.create({ subject: "ada" })).rejects.toMatchObject({
      reason: "caller-unknown",
    });
  });

  it("applies the policies, and retains ended sessions for a manual clock", async () => {
    const { clock, login, token } = await start();

    await clock.advance(25 * MINUTE);

    expect(await login.validate(token)).toMatchObject({ outcome: "expired-idle" });
  });

  it("has client options only for its callers", async () => {
    const { authority } = await start();
    await using open = await startTestAuthority();

    // @ts-expect-error -- the names are typed
    expect(() => authority.clientOptions("shipping")).toThrow('no caller "shipping"');
    expect(() => open.clientOptions("login")).toThrow("Add it to the option callers");
  });
});

it.for([
  [{ callers: { login: { roles: ["isuer"], tenants: "*" } } }, /roles\[0\] is "isuer".*issuer/],
  [{ callers: { login: { roles: ["issuer"] } } }, /tenants is missing/],
  [{ callers: {} }, /callers.*at least 1/],
  [{ callers: [{ name: "login", ...CALLERS.login }] }, /keys are their names/],
  [{ callers: CALLERS, configurationText: "tenants: []" }, /Cannot combine/],
  [{ callers: CALLERS, configurationPath: "coatcheck.yaml" }, /Cannot combine/],
] as const)("a test authority rejects invalid callers: %j", async ([options, message]) => {
  await expect(startTestAuthority(options as never)).rejects.toThrow(message);
});
