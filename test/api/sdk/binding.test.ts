// P-04: a call without a binding presents an empty one, and only `binding: false` skips the check.

import { describe, expect, it } from "vitest";

import { ADA, delegated, startDelegating } from "../../kit/deployment/delegation.ts";
import { deployment } from "../../kit/deployment/vitest.ts";

const MISMATCH = { kind: "invalid", outcome: "binding-mismatch" };
const VALID = { kind: "valid", bindingWarnings: [] };

describe("a session whose policy enforces a binding", () => {
  it("is refused without one by every method, on a cache miss and on a hit", async () => {
    const { gateway, orders, token } = await startDelegating();

    expect(await orders.validate(token)).toEqual(MISMATCH);
    expect(await orders.validateAnyTenant(token)).toEqual(MISMATCH);
    expect(orders.peek(token)).toEqual(MISMATCH);
    for (const options of [
      {},
      { binding: undefined as never },
      { touch: false },
      { acceptDelegation: true },
      { requirements: { minAal: 1 } },
    ])
      expect(await orders.validate(token, options)).toEqual(MISMATCH);
    expect(await gateway.delegate(token, { audience: ["orders"] })).toEqual(MISMATCH);
    expect(orders.status().counters.misses).toBe(1);
  });

  it.for([ADA.device, false] as const)("is accepted with the binding %j", async (binding) => {
    const { gateway, orders, token } = await startDelegating();

    expect(await orders.validate(token, { binding })).toMatchObject(VALID);
    expect(orders.peek(token, { binding, requirements: { minAal: 1 } })).toMatchObject(VALID);
    const delegation = await delegated(gateway, token, { binding });
    expect(await orders.validate(delegation, { acceptDelegation: true })).toMatchObject(VALID);
  });

  it("must still meet the other conditions with binding: false", async () => {
    const { orders, token } = await startDelegating();

    const result = await orders.validate(token, { binding: false, requirements: { minAal: 2 } });

    expect(result).toEqual({ kind: "invalid", outcome: "insufficient-aal" });
  });

  it.for([null, true])("names the way to skip the check for the binding %j", async (binding) => {
    const { orders, token } = await startDelegating();

    await expect(orders.validate(token, { binding: binding as never })).rejects.toThrow(
      "or false to skip the check",
    );
  });

  it("is not kept alive by calls without one", async () => {
    const { clock, orders, token } = await startDelegating();
    await orders.validate(token);
    await clock.advance(30 * 60_000 - 1_000);

    expect(await orders.validate(token)).toEqual(MISMATCH);
    await clock.advance(5 * 60_000);

    expect(await orders.validate(token, { binding: false })).toMatchObject({
      outcome: "expired-idle",
    });
  });

  it("can be followed", async () => {
    const { gateway, orders, token } = await startDelegating();
    const { signal } = orders.follow(token);
    expect(signal.aborted).toBe(false);
    const ended = new Promise((resolve) => {
      signal.addEventListener("abort", resolve);
    });

    await gateway.revoke({ token });

    await ended;
    expect(signal.reason).toMatchObject({ outcome: "revoked" });
  });
});

it("a policy that only warns accepts a call without a binding, and names the field", async () => {
  const policies = { default: { binding: { userAgent: "warn" } } } as const;
  const sessions = deployment.sdk(await deployment.startAuthority({ policies }));
  const { token } = await sessions.create(ADA);

  expect(await sessions.validate(token)).toMatchObject({
    ...VALID,
    bindingWarnings: ["user_agent"],
  });
  expect(await sessions.validate(token, { binding: false })).toMatchObject(VALID);
});
