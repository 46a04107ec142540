import { expect, it, onTestFinished, vi } from "vitest";

import { delegated, startDelegating } from "../../kit/deployment/delegation.ts";

const MALFORMED = { kind: "invalid", outcome: "malformed" };

async function start() {
  const { gateway, orders, token } = await startDelegating();
  const job = await delegated(gateway, token);
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => {
    warn.mockRestore();
  });
  return { gateway, orders, job, warnings: warn.mock.calls };
}

it.for(["validate", "validateAnyTenant", "peek"] as const)(
  "%s warns once of a delegation token without acceptDelegation, and does not show it",
  async (method) => {
    const { orders, job, warnings } = await start();

    expect(await orders[method](job)).toEqual(MALFORMED);
    expect(await orders[method](job, { touch: false })).toEqual(MALFORMED);

    expect(warnings).toEqual([
      [
        "Coatcheck: ignored a delegation token: acceptDelegation is not set. Anyone can send such a token, so if users can reach this service, set the option to false, which silences this warning. Set it to true only in an internal service that your other services call for a user",
      ],
    ]);
  },
);

it("does not warn if the option is set, or would not help", async () => {
  const { gateway, orders, job, warnings } = await start();

  expect(await orders.validate(job, { acceptDelegation: false })).toEqual(MALFORMED);
  expect((await orders.validate(job, { acceptDelegation: true })).kind).toBe("valid");
  expect(await orders.validate(`${job}x`)).toEqual(MALFORMED);
  expect((await orders.validate(undefined)).kind).toBe("invalid");
  await expect(delegated(gateway, job)).rejects.toThrow("malformed");

  expect(warnings).toEqual([]);
});
