import type { SessionClient } from "@coatcheck/client";
import { ValidationOutcome } from "@coatcheck/proto";
import { beforeEach, describe, expect, it } from "vitest";

import { warmCache } from "../../kit/clients/sdk.ts";
import { deployment, suiteDeployment } from "../../kit/deployment/vitest.ts";

/*
 * A browser can send a user agent of any length, and an address has several notations. The SDK and
 * the authority must truncate and compare them in the same way.
 */

const OFF = { ipAddress: "off", userAgent: "off", deviceId: "off" } as const;

let service: SessionClient;

const authority = await suiteDeployment().startAuthority({
  policies: {
    agent: { binding: { ...OFF, userAgent: "enforce" } },
    address: { binding: { ...OFF, ipAddress: "enforce" } },
    household: { binding: { ...OFF, ipAddress: "enforce", ipPrefixV4: 24, ipPrefixV6: 64 } },
  },
});
const { api } = authority;

beforeEach(() => {
  service = deployment.sdk(authority);
});

describe("a user agent of any length", () => {
  it("is accepted at login, and compared by its stored prefix", async () => {
    const userAgent = `${"Mozilla/5.0 ".repeat(60)}tail`;
    const device = { userAgent };
    const { token, session } = await service.create({ subject: "ua", policy: "agent", device });
    await warmCache(service, token.reveal(), { binding: false });

    expect(session.device.userAgent).toBe(userAgent.slice(0, 512));
    for (const [presented, kind] of [
      [userAgent, "valid"],
      [`${userAgent.slice(0, 512)} and another end`, "valid"],
      [userAgent.slice(0, 511), "invalid"],
      [`x${userAgent}`, "invalid"],
      ["", "invalid"],
      [null, "invalid"],
    ] as const) {
      const result = await service.validate(token, { binding: { userAgent: presented } });
      expect(result.kind, String(presented)).toBe(kind);
    }
  });

  it.each([
    ["one byte too many", "x".repeat(513), "x".repeat(512)],
    ["two bytes each", "é".repeat(300), "é".repeat(256)],
    ["three bytes each", "€".repeat(300), "€".repeat(170)],
    ["four bytes each", "😀".repeat(300), "😀".repeat(128)],
    ["a character over the bound", `${"x".repeat(511)}é`, "x".repeat(511)],
    ["at the bound", "x".repeat(512), "x".repeat(512)],
    ["a megabyte", "y".repeat(1_000_000), "y".repeat(512)],
  ])("is truncated at a character boundary: %s", async (_name, userAgent, stored) => {
    const { session } = await service.create({ subject: "cut", device: { userAgent } });

    expect(session.device.userAgent).toBe(stored);
  });

  it("differs from a device id, which is never truncated", async () => {
    const name = "😀".repeat(70);
    const { session } = await service.create({ subject: "id", device: { name, id: "i" } });

    expect(session.device.name).toBe("😀".repeat(64));
    await expect(
      service.create({ subject: "id", device: { id: "i".repeat(129) } }),
    ).rejects.toMatchObject({ reason: "invalid-field", applied: "no" });
  });
});

describe("an invalid address", () => {
  // For example, a proxy chain that a server forwards unparsed.
  const chain = Array.from({ length: 6 }, (_, hop) => `203.0.113.${hop}`).join(", ");

  it("does not stop a login, is not stored, and matches no address", async () => {
    const device = { ipAddress: chain, id: null };
    const { token, session } = await service.create({
      subject: "chain",
      policy: "address",
      device,
    });

    expect(chain.length).toBeGreaterThan(64);
    expect(session.device).toMatchObject({ ipAddress: "", id: "" });
    for (const ipAddress of [chain, "", "203.0.113.0"]) {
      const result = await service.validate(token, { binding: { ipAddress } });
      expect(result, ipAddress).toMatchObject({ outcome: "binding-mismatch" });
    }
  });

  it("of 64 bytes is stored unchanged", async () => {
    const device = { ipAddress: "x".repeat(64) };

    expect((await service.create({ subject: "chain", device })).session.device).toMatchObject(
      device,
    );
  });
});

describe("an address in any notation", () => {
  const rows = [
    ["address", "::ffff:203.0.113.7", "203.0.113.7", true],
    ["address", "203.0.113.7", "::ffff:203.0.113.7", true],
    ["address", "203.0.113.7", "203.0.113.8", false],
    ["address", "2001:DB8::1", "2001:db8:0:0:0:0:0:1", true],
    ["address", "fe80::1%eth0", "fe80::1", true],
    ["address", "behind a proxy", "behind a proxy", true],
    ["address", "behind a proxy", "::", false],
    ["household", "203.0.113.7", "203.0.113.250", true],
    ["household", "203.0.113.7", "203.0.112.7", false],
    ["household", "2001:db8:1:2::1", "2001:db8:1:2:a:b:c:d", true],
    ["household", "2001:db8:1:2::1", "2001:db8:1:3::1", false],
  ] as const;

  it.each(rows)(
    "is compared alike by the SDK and the authority, under %s: %s from %s",
    async (...row) => {
      const [policy, atCreation, presented, isSame] = row;
      const device = { ipAddress: atCreation };
      const { token } = await service.create({ subject: `ip-${policy}`, policy, device });
      await warmCache(service, token.reveal(), { binding: false });

      const sdkResult = await service.validate(token, { binding: { ipAddress: presented } });
      const binding = { ipAddress: presented, userAgent: "", deviceId: "" };
      const { outcome } = await api.validate(token.reveal(), { binding });

      expect(sdkResult).toMatchObject(
        isSame
          ? { kind: "valid", source: "cache" }
          : { kind: "invalid", outcome: "binding-mismatch" },
      );
      expect(outcome).toBe(isSame ? ValidationOutcome.VALID : ValidationOutcome.BINDING_MISMATCH);
    },
  );

  it("is returned with the prefix lengths that the comparison uses", async () => {
    const { session } = await service.create({ subject: "told", policy: "household" });

    expect(session.bindingPolicy).toMatchObject({ ipPrefixV4: 24, ipPrefixV6: 64 });
  });
});
