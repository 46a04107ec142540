import { createSessionClient, InvalidArgumentError } from "@coatcheck/client";
import { describe, expect, it } from "vitest";

import { createHarness, TOKEN } from "../support/client-harness.js";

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
  ])("is a RangeError, a TypeError and an InvalidArgumentError: %s = %s", (option, value) => {
    const error = errorFor({ [option]: value });

    for (const type of [RangeError, TypeError, InvalidArgumentError]) {
      expect(error).toBeInstanceOf(type);
    }
    const code = "COATCHECK_INVALID_ARGUMENT";
    expect(error).toMatchObject({ name: "InvalidArgumentError", code, option });
  });

  it("is a RangeError for an option of a validation", async () => {
    await using harness = await createHarness();
    const options = { maxStaleOnErrorMs: 30_001 };

    await expect(harness.client.validate(TOKEN, options)).rejects.toBeInstanceOf(RangeError);
    expect(() => harness.client.peek(TOKEN, options)).toThrow(RangeError);
  });

  it("does not affect other instanceof checks", () => {
    class OwnError extends RangeError {}
    const error = errorFor({ deadlineMs: 0 });

    expect(error).not.toBeInstanceOf(OwnError);
    expect(new RangeError()).not.toBeInstanceOf(OwnError);
    expect(new OwnError()).toBeInstanceOf(OwnError);
    expect(new OwnError()).toBeInstanceOf(RangeError);
    for (const other of [errorFor({ tenantId: "" }), new TypeError(), "text", null]) {
      expect(other).not.toBeInstanceOf(RangeError);
    }
  });
});
