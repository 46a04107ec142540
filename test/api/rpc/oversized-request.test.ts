import { startTestAuthority } from "@coatcheck/server/testing";
import { expect, it } from "vitest";

import { createTestClient } from "../../kit/clients/sdk.ts";

it("reports a request above the authority's size limit as invalid, not as overload", async () => {
  await using authority = await startTestAuthority();
  await using service = createTestClient(authority.address);
  await service.ready();

  const created = service.create({ subject: "ada", attributes: { cart: "x".repeat(300_000) } });

  await expect(created).rejects.toMatchObject({
    reason: "invalid-field",
    applied: "no",
    retryable: false,
  });
  await expect(created).rejects.toThrow(
    /the request has 300\d{3} bytes, but the authority accepts at most 262144 \(receive_bytes_max\)/,
  );
});
