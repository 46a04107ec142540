import { createSessionClient, InvalidArgumentError } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { createHarness, TOKEN } from "../support/client-harness.ts";

function errorFor(options: object): unknown {
  try {
    return createSessionClient({ target: "a:1", tenantId: "acme", clientName: "t", ...options });
  } catch (error) {
    return error;
  }
}

describe("the error for a number out of bounds", () => {
  it.each([
    ["cacheEntriesMax", -1],
    ["maxStalenessMs", 99],
    ["deadlineMs", Number.NaN],
    ["touchFlushMs", Infinity],
    ["inFlightMax", "10"],
    ["subsetSize", 0],
    ["subsetSize", 1.5],
  ])("is a TypeError and an InvalidArgumentError: %s = %s", (option, value) => {
    const error = errorFor({ [option]: value });

    for (const type of [TypeError, InvalidArgumentError]) {
      expect(error).toBeInstanceOf(type);
    }
    const code = "COATCHECK_INVALID_ARGUMENT";
    expect(error).toMatchObject({ name: "InvalidArgumentError", code, option });
  });

  it("is the same for an option of a validation", async () => {
    await using harness = await createHarness();
    const options = { maxStaleOnErrorMs: 30_001 };

    await expect(harness.client.validate(TOKEN, options)).rejects.toThrow(InvalidArgumentError);
    expect(() => harness.client.peek(TOKEN, options)).toThrow(InvalidArgumentError);
  });

  it("leaves the global RangeError untouched", () => {
    const error = errorFor({ deadlineMs: 0 });

    expect(error).toBeInstanceOf(InvalidArgumentError);
    expect(error).not.toBeInstanceOf(RangeError);
    expect(Object.getOwnPropertySymbols(RangeError)).toEqual([]);
  });
});
