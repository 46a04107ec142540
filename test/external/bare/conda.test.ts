import { existsSync } from "node:fs";
import { dirname, join } from "node:path";

import { describe, expect, it } from "vitest";

import { installServer } from "../servers/binaries.ts";
import { Clone } from "./clone.ts";

describe("servers from conda-forge", { timeout: 600_000 }, () => {
  it("replace an installed Redis 6, even without a home directory", async () => {
    const clone = new Clone();
    const old = installServer({ program: "redis-server", version: "6.2.6" });
    const HOME = join(clone.folder, "missing");

    const env = { ...clone.machineWith(old, "micromamba"), HOME };
    const { stdout, stderr } = await clone.run(clone.prepareProbe(), env);

    expect(stderr).toContain("redis-server is too old (6.2.6)");
    expect(stderr).toContain("from conda-forge with micromamba");
    expect([stdout, existsSync(HOME)]).toEqual(["PONG\n", false]);
  });

  it("are not downloaded if Valkey is installed", async () => {
    const clone = new Clone();
    const valkey = installServer({ program: "valkey-server", version: "9.1.0" });

    const env = clone.machineWith(valkey, join(dirname(valkey), "valkey-cli"), "micromamba");
    const { stdout, stderr } = await clone.run(clone.prepareProbe(), env);

    expect(stderr).toContain("from the installed Valkey");
    expect(stderr).not.toContain("conda-forge");
    expect(stdout).toBe("PONG\n");
  });
});
