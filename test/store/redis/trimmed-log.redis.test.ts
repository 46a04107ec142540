import { describe, expect, it } from "vitest";

import { PARTITION } from "../contract/world.ts";
import { openWorld } from "./fixtures.ts";

describe("a creation with a checked revision (S-65)", () => {
  it("is outdated if the log has lost a later revocation of its subject", async () => {
    const { harness, world } = await openWorld();
    const log = harness.keys.head(PARTITION).replace(/head$/, "log");
    const checkedThrough = await world.head();
    await world.revokeSubject();
    await world.revokeSubject({ subject: "bob" });

    const trimmed = await harness.redis.xtrim(log, "MAXLEN", 1);

    expect(trimmed).toBe(1);
    expect((await world.tryCreate({ checkedThrough })).kind).toBe("outdated");
    expect((await world.tryCreate({ checkedThrough: await world.head() })).kind).toBe("created");
  });
});
