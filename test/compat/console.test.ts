import { RevocationReason } from "@coatcheck/proto";
import { expect, it } from "vitest";

import { startConsole } from "../api/console/deployment.ts";
import { open } from "../api/console/http.ts";
import { deployment } from "../kit/deployment/vitest.ts";
import { runCli } from "../kit/process/run-cli.ts";
import { Build } from "./support/build.ts";
import { SUPPORTED } from "./support/releases.ts";

it.each(SUPPORTED.map(({ name }) => name))(
  "searches and revokes on an authority of release %s",
  async (release) => {
    const { api, address } = await new Build(release).serve(deployment);
    const device = { id: "", name: "Phone", ipAddress: "203.0.113.7", userAgent: "" };
    const { token } = await api.create({ tenantId: "acme", subject: "ada", device });
    await api.revoke({
      target: { $case: "token", value: token },
      reason: RevocationReason.USER_LOGOUT,
    });
    await api.create({ tenantId: "acme", subject: "bob", clientId: "tv" });
    const { call } = await open(await startConsole(["--target", address], {}));
    const row = { subject: "ada", record: { deviceName: "Phone" } };

    expect(await call("status")).toMatchObject({ caller: "local" });
    expect((await call("recent", { tenant: "acme" }))["rows"]).toContainEqual(
      expect.objectContaining({ subject: "bob" }),
    );
    expect(await call("ended", { tenant: "acme", subject: "ada" })).toMatchObject({
      rows: [{ reason: "user logout", record: row.record }],
      isPartial: false,
    });
    expect(
      await call("address", { tenant: "acme", address: device.ipAddress, cursor: "" }),
    ).toMatchObject({ rows: [row] });

    const env = { COATCHECK_TARGET: address };
    const mistyped = await runCli(["sessions", "revoke-subject", "acme", "Bob"], env);
    expect([mistyped.code, mistyped.stderr]).toEqual([
      0,
      expect.stringContaining("No active session matched"),
    ]);

    const { session } = await api.create({
      tenantId: "acme",
      device: { ...device, ipAddress: "::ffff:198.51.100.7" },
    });
    const sessionId = session?.sessionId;
    const range = "198.51.100.0/24";
    expect(await call("address", { tenant: "acme", address: range, cursor: "" })).toMatchObject({
      rows: [{ sessionId }],
    });
    expect(await call("address", { tenant: "", address: `${range}0`, cursor: "" })).toMatchObject({
      kind: "invalid",
    });
    const found = await runCli(["sessions", "find", "--address", range, "--ids"], env);
    expect(found.stdout).toBe(`${sessionId}\n`);
    const matched = await runCli(
      ["sessions", "revoke-tenant", "acme", "--client", "tv", "--yes"],
      env,
    );
    expect([matched.code, matched.stderr]).toEqual([0, ""]);
  },
);
