import { describe, expect, it } from "vitest";

import { productionDeployment as deployment } from "../../../kit/deployment/vitest.ts";
import { eventually } from "../../../kit/time/eventually.ts";
import { detectSharedConnection } from "./connection-check.ts";

describe("the SDK's connections", () => {
  it("keep the Sync stream apart from validations (P-31, P-126)", async () => {
    let isShared = false;
    const transform = detectSharedConnection("shop", () => (isShared = true));
    const authority = await deployment.startAuthority({ maxStalenessMs: 1_000 });
    const proxy = await deployment.startProxy(authority, { transform });
    const service = deployment.sdk(proxy, { clientName: "shop" });
    const { token } = await deployment.sdk(authority).create({ subject: "ada" });

    expect(await service.validate(token.reveal())).toMatchObject({ kind: "valid" });
    await eventually(() => service.status().counters.syncs >= 5);

    expect(isShared).toBe(false);
  });
});
