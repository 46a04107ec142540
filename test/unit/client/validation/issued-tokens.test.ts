import { instantOf } from "#client/base/instant.ts";
import { ValidationCache } from "#client/cache/validation-cache.ts";
import { resolveOptions } from "#client/options/client-options.ts";
import { IssuedTokens, keyOfTerms, type TokenTerms } from "#client/validation/issued-tokens.ts";
import { expect, it } from "vitest";

import { ManualClock } from "../../../kit/time/manual-clock.ts";

it("checks its oldest tokens again while new ones arrive faster than it sweeps", async () => {
  const clock = new ManualClock();
  const names = { clientName: "test", tenantId: "acme" };
  const options = resolveOptions({ ...names, clock, target: "a:1", credentials: "plaintext" });
  const tokens = new IssuedTokens(options, new ValidationCache(options.cache));
  let count = 0;
  function put(validForMs: number) {
    const snapshot = { session: { sessionId: String((count += 1)) }, issued: { partition: 0 } };
    const terms = { snapshot, audience: ["orders"] } as unknown as TokenTerms;
    tokens.put(
      terms,
      { outcome: "valid", ended: undefined, token: "d", validForMs },
      instantOf(clock),
    );
    return keyOfTerms(terms);
  }
  function round() {
    for (let index = 0; index < 1_500; index += 1) put(300_000);
    tokens.sweep();
  }
  const oldest = put(5_000);
  round();
  expect(tokens.get(oldest)).toBeDefined();

  await clock.advanceAsync(5_000);
  round();
  round();

  expect(tokens.get(oldest)).toBeUndefined();
});
