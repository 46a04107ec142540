// The authority's side of signed sessions (P-160, P-161).

import { describe, expect, it } from "vitest";

import { SIGNED_HEADER, startSigning, usageOf } from "../../kit/deployment/signed-sessions.js";

describe("a header token", () => {
  it("comes with a signed session that fills a receiver's cache", async () => {
    const { headersOf, replica } = await startSigning();
    const { client, admit } = await replica();

    const headers = await headersOf();

    expect(headers[SIGNED_HEADER]).toMatch(/^ccs1_[\w-]+$/);
    expect((await admit(headers)).session?.attributes.get("role")).toBe("admin");
    expect(usageOf(client)).toEqual({ used: 1, misses: 0 });
  });
});
