import type { BindingMode } from "#server/session/policy.ts";
import type { ValidateCommand } from "#server/store/commands/validate-session.ts";
import { StoreBehindError } from "#server/store/store-error.ts";
import { describe, expect } from "vitest";

import { type ContractCase, freshDigest, mustBe, START_MS, TENANT, type World } from "../world.ts";

/**
 * Tests validation: outcomes and their precedence, deadlines, touches, binding and requirements.
 */
export function describeValidate(test: ContractCase): void {
  describe("validating a token", () => {
    test("validating an active session returns its record, without warnings or a grace period", async (world) => {
      const session = await world.create({
        authentication: { aal: 2, amr: ["pwd"], authenticationAgeMs: 5_000 },
      });

      const reply = await world.validate(session);

      expect(reply).toMatchObject({
        outcome: "valid",
        authenticatedAtMs: START_MS - 5_000,
        graceLeftMs: undefined,
        end: undefined,
        bindingWarnings: [],
      });
      expect(reply.record).toEqual(session.record);
    });

    test('validating an unknown session id or an unknown token returns "not-found"', async (world) => {
      const session = await world.create();
      const unknown = world.createCommand();

      expect(await world.outcome(unknown)).toBe("not-found");
      expect(await world.validate({ ...session, tokenDigest: freshDigest() })).toMatchObject({
        outcome: "not-found",
        record: undefined,
        authenticatedAtMs: undefined,
        end: undefined,
      });
    });

    test('validating for another tenant or audience returns "not-found"', async (world) => {
      const session = await world.create({ clientId: "web" });

      expect(await world.outcome(session, { tenantId: "umbrella" })).toBe("not-found");
      expect(await world.outcome(session, { audienceClientIds: ["api", "tv"] })).toBe("not-found");
      expect(await world.outcome(session, { audienceClientIds: ["api", "web"] })).toBe("valid");
    });

    test("validating an unknown token records no activity and leaves the session valid, S-02", async (world) => {
      const session = await world.create();
      await world.setTime(120_000);

      await world.validate({ ...session, tokenDigest: freshDigest() }, { touch: true });

      expect((await world.store.sessions.read(session.sessionId))?.lastSeenAtMs).toBe(START_MS);
      expect(await world.events()).toEqual([]);
      expect(await world.outcome(session)).toBe("valid");
    });

    test("a validation returns the log's newest revision and the revision the session was issued at", async (world) => {
      const session = await world.create();
      const other = await world.create();
      const revoked = mustBe(await world.revoke(other), "revoked");

      const reply = await world.validate(session);
      const refusal = await world.validate(other);

      expect(reply.asOf).toEqual(revoked.revision);
      expect(reply.record?.issued).toEqual(world.start);
      expect(refusal.asOf).toEqual(revoked.revision);
    });

    test("a validation throws StoreBehindError if the log has not reached minRevision", async (world) => {
      const session = await world.create();
      const head = await world.head();

      const seen = await world.validate(session, { minRevision: head });
      const ahead = world.validate(session, {
        minRevision: { ...head, sequence: head.sequence + 1 },
      });

      expect(seen.outcome).toBe("valid");
      await expect(ahead).rejects.toThrow(StoreBehindError);
      await expect(
        world.validate(session, { minRevision: { ...head, generation: head.generation + 1 } }),
      ).rejects.toThrow(StoreBehindError);
    });

    test("batched validations return the same results as individual ones", async (world) => {
      const live = await world.create();
      const dead = await world.create();
      await world.revoke(dead);
      const commands = [
        world.validateCommand(live),
        world.validateCommand(dead),
        world.validateCommand(live, { tenantId: "umbrella" }),
        world.validateCommand({ ...live, tokenDigest: freshDigest() }),
        world.validateCommand(live, {
          requirements: { minAal: 3, maxAuthAgeMs: undefined, requiredAmr: [] },
        }),
        world.validateCommand(live),
      ];

      const batch = await world.validateTogether(commands);
      const singles = [];
      for (const command of commands) singles.push(await world.store.sessions.validate(command));

      expect(batch).toEqual(singles);
      expect(batch.map(({ outcome }) => outcome)).toEqual([
        "valid",
        "revoked",
        "not-found",
        "not-found",
        "insufficient-aal",
        "valid",
      ]);
    });
  });
  describePrecedence(test);
  describeDeadlines(test);
  describeTouching(test);
  describeBinding(test);
  describeRequirements(test);
}

function describePrecedence(test: ContractCase): void {
  describe("the precedence of validation outcomes", () => {
    const everything: Partial<ValidateCommand> = {
      binding: { ipAddress: "", userAgent: "", deviceId: "" },
      requirements: { minAal: 3, maxAuthAgeMs: 0, requiredAmr: [] },
    };

    /**
     * Creates a session with short timeouts, an enforced binding and no assurance level, and
     * returns a retired token for it.
     */
    async function createWeak(world: World): Promise<Parameters<World["outcome"]>[0]> {
      const session = await world.create({
        policy: {
          idleTimeoutMs: 10_000,
          absoluteTimeoutMs: 20_000,
          binding: { ipAddress: "enforce", userAgent: "enforce", deviceId: "enforce" },
        },
      });
      await world.rotate(session, "login");
      return session;
    }

    test("validating for another tenant does not reveal that the session was revoked", async (world) => {
      const session = await world.create();
      await world.revoke(session);

      expect(await world.validate(session, { tenantId: "umbrella" })).toMatchObject({
        outcome: "not-found",
        end: undefined,
      });
    });

    test("an unknown token or a wrong audience does not reveal that the session was revoked", async (world) => {
      const session = await world.create();
      await world.revoke(session);

      expect(await world.outcome({ ...session, tokenDigest: freshDigest() })).toBe("not-found");
      expect(await world.validate(session, { audienceClientIds: ["tv"] })).toMatchObject({
        outcome: "not-found",
        end: undefined,
      });
    });

    test('a session that is both revoked and expired validates as "revoked"', async (world) => {
      const session = await createWeak(world);
      await world.revoke(session);
      await world.setTime(20_000);

      expect(await world.outcome(session, everything)).toBe("revoked");
    });

    test('an expired session that was revoked with its subject validates as "revoked"', async (world) => {
      const session = await createWeak(world);
      await world.revokeSubject();
      await world.setTime(20_000);

      expect(await world.outcome(session, everything)).toBe("revoked");
    });

    test('a session past both its deadlines validates as "expired-absolute"', async (world) => {
      const session = await createWeak(world);

      await world.setTime(20_000);

      expect(await world.outcome(session, everything)).toBe("expired-absolute");
    });

    test('a retired token of an expired session validates as expired rather than "rotated"', async (world) => {
      const session = await createWeak(world);

      await world.setTime(10_000);

      expect(await world.outcome(session, everything)).toBe("expired-idle");
    });

    test('a retired token from the wrong device validates as "rotated" rather than "binding-mismatch"', async (world) => {
      expect(await world.outcome(await createWeak(world), everything)).toBe("rotated");
    });

    test("validation checks the device binding, then the assurance level, then the authentication age", async (world) => {
      const session = await world.create({
        policy: { binding: { ipAddress: "off", userAgent: "off", deviceId: "enforce" } },
      });

      expect(await world.outcome(session, everything)).toBe("binding-mismatch");
      expect(await world.outcome(session, { ...everything, binding: undefined })).toBe(
        "insufficient-aal",
      );
    });
  });
}

function describeDeadlines(test: ContractCase): void {
  describe("session deadlines", () => {
    for (const [offsetMs, outcome] of [
      [-1, "valid"],
      [0, "expired-idle"],
      [1, "expired-idle"],
    ] as const) {
      test(`a validation at ${offsetMs} ms from the idle deadline returns "${outcome}" (S-07)`, async (world) => {
        const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });

        await world.setTime(60_000 + offsetMs);

        expect(await world.outcome(session)).toBe(outcome);
      });
    }

    for (const [offsetMs, outcome] of [
      [-1, "valid"],
      [0, "expired-absolute"],
      [1, "expired-absolute"],
    ] as const) {
      test(`a validation at ${offsetMs} ms from the absolute deadline returns "${outcome}" (S-07)`, async (world) => {
        const session = await world.create({
          policy: { idleTimeoutMs: 0, absoluteTimeoutMs: 60_000 },
        });

        await world.setTime(60_000 + offsetMs);

        expect(await world.outcome(session)).toBe(outcome);
      });
    }

    test("an expired session reports its deadline as the end time, with no revocation reason", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(90_000);

      const reply = await world.validate(session);

      expect(reply.end).toEqual({
        reason: "unspecified",
        atMs: START_MS + 60_000,
        initiatingEntity: "unspecified",
        reasonUser: "",
      });
      expect(await world.store.sessions.read(session.sessionId)).toMatchObject({
        state: "expired",
        end: reply.end,
      });
    });

    test("activity extends the idle deadline but not the absolute deadline (S-07)", async (world) => {
      const session = await world.create({
        policy: { idleTimeoutMs: 60_000, absoluteTimeoutMs: 100_000 },
      });
      await world.setTime(59_999);
      await world.touch(session);

      await world.setTime(99_999);
      expect(await world.touch(session)).toMatchObject({
        outcome: "valid",
        record: { absoluteDeadlineMs: START_MS + 100_000 },
      });
      await world.setTime(100_000);
      expect(await world.outcome(session)).toBe("expired-absolute");
    });

    test("an idle timeout of 0 disables idle expiry", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 0 } });

      await world.setTime(12 * 3_600_000 - 1);

      expect(await world.outcome(session)).toBe("valid");
    });

    test("activity after the idle deadline does not revive the session", async (world) => {
      const session = await world.create({ policy: { idleTimeoutMs: 60_000 } });
      await world.setTime(60_000);

      await world.touch(session);

      expect(await world.outcome(session)).toBe("expired-idle");
    });
  });
}

function describeTouching(test: ContractCase): void {
  describe("recording activity during validation", () => {
    for (const [name, policy, dueMs] of [
      ["the touch interval", { touchIntervalMs: 10_000, idleTimeoutMs: 60_000 }, 10_000],
      ["a quarter of the idle timeout", { touchIntervalMs: 60_000, idleTimeoutMs: 60_000 }, 15_000],
      [
        "the touch interval (with no idle timeout)",
        { touchIntervalMs: 10_000, idleTimeoutMs: 0 },
        10_000,
      ],
    ] as const) {
      for (const [offsetMs, written] of [
        [-1, false],
        [0, true],
        [1, true],
      ] as const) {
        test(`a validation ${written ? "records" : "does not record"} activity at ${offsetMs} ms from the end of ${name}`, async (world) => {
          const session = await world.create({ policy });
          await world.setTime(dueMs + offsetMs);

          const { record } = await world.touch(session);

          const lastSeenAtMs = START_MS + (written ? dueMs + offsetMs : 0);
          expect(record?.lastSeenAtMs).toBe(lastSeenAtMs);
          expect((await world.store.sessions.read(session.sessionId))?.lastSeenAtMs).toBe(
            lastSeenAtMs,
          );
        });
      }
    }

    test("a validation in peek mode records no activity", async (world) => {
      const session = await world.create();
      await world.setTime(120_000);

      await world.validate(session, { touch: false });

      expect((await world.store.sessions.read(session.sessionId))?.lastSeenAtMs).toBe(START_MS);
    });

    test("a rejected validation records no activity", async (world) => {
      const session = await world.create();
      await world.setTime(120_000);

      await world.validate(session, {
        touch: true,
        requirements: { minAal: 2, maxAuthAgeMs: undefined, requiredAmr: [] },
      });
      await world.validate(session, { touch: true, tenantId: "umbrella" });

      expect((await world.store.sessions.read(session.sessionId))?.lastSeenAtMs).toBe(START_MS);
    });

    test("recording activity does not change the session's version or log an event", async (world) => {
      const session = await world.create();
      await world.setTime(120_000);

      const { record } = await world.touch(session);

      expect(record).toMatchObject({ version: 1, updatedAtMs: START_MS });
      expect(await world.events()).toEqual([]);
    });
  });
}

function describeBinding(test: ContractCase): void {
  const known = { ipAddress: "192.0.2.7", userAgent: "Firefox", deviceId: "laptop" };
  const fields = [
    ["ipAddress", "ip_address"],
    ["userAgent", "user_agent"],
    ["deviceId", "device_id"],
  ] as const;

  async function createBound(
    world: World,
    field: keyof typeof known,
    mode: BindingMode,
  ): Promise<Parameters<World["validate"]>[0]> {
    const binding = { ipAddress: "off", userAgent: "off", deviceId: "off", [field]: mode } as const;
    return await world.create({ policy: { binding } });
  }

  describe("device binding", () => {
    for (const [field, name] of fields) {
      test(`a different ${name} is ignored if its binding mode is "off"`, async (world) => {
        const session = await createBound(world, field, "off");

        expect(
          await world.validate(session, { binding: { ...known, [field]: "elsewhere" } }),
        ).toMatchObject({ outcome: "valid", bindingWarnings: [] });
      });

      test(`a different ${name} is accepted with a warning if its binding mode is "warn"`, async (world) => {
        const session = await createBound(world, field, "warn");

        expect(
          await world.validate(session, { binding: { ...known, [field]: "elsewhere" } }),
        ).toMatchObject({ outcome: "valid", bindingWarnings: [name] });
        expect(await world.validate(session, { binding: known })).toMatchObject({
          outcome: "valid",
          bindingWarnings: [],
        });
      });

      test(`a different or missing ${name} is rejected if its binding mode is "enforce"`, async (world) => {
        const session = await createBound(world, field, "enforce");

        expect(await world.outcome(session, { binding: known })).toBe("valid");
        expect(await world.outcome(session, { binding: { ...known, [field]: "elsewhere" } })).toBe(
          "binding-mismatch",
        );
        expect(await world.outcome(session, { binding: { ...known, [field]: "" } })).toBe(
          "binding-mismatch",
        );
      });
    }

    test("IP binding treats different notations of the same address as equal", async (world) => {
      const binding = { ipAddress: "enforce", userAgent: "off", deviceId: "off" } as const;
      const session = await world.create({
        device: { id: "", ipAddress: "::FFFF:192.0.2.7", userAgent: "" },
        policy: { binding },
      });
      async function from(ipAddress: string): Promise<string> {
        return await world.outcome(session, { binding: { ...known, ipAddress } });
      }

      expect(await from("192.0.2.7")).toBe("valid");
      expect(await from("::ffff:c000:207")).toBe("valid");
      expect(await from("192.0.2.8")).toBe("binding-mismatch");
      expect(await from("nowhere")).toBe("binding-mismatch");
    });

    test("IP binding compares only the prefix length that the policy sets", async (world) => {
      const modes = { ipAddress: "enforce", userAgent: "off", deviceId: "off" } as const;
      const binding = { ...modes, ipPrefixV4: 24, ipPrefixV6: 64 };
      async function outcome(loginAddress: string, ipAddress: string): Promise<string> {
        const device = { id: "", ipAddress: loginAddress, userAgent: "" };
        const session = await world.create({ device, policy: { binding } });
        return await world.outcome(session, { binding: { ...known, ipAddress } });
      }

      expect(await outcome("192.0.2.7", "192.0.2.200")).toBe("valid");
      expect(await outcome("192.0.2.7", "192.0.3.7")).toBe("binding-mismatch");
      expect(await outcome("2001:db8::7", "2001:DB8:0:0:ffff::")).toBe("valid");
      expect(await outcome("2001:db8::7", "2001:db8:0:1::7")).toBe("binding-mismatch");
    });

    test("an enforced device id binding rejects every device if the session has no device id", async (world) => {
      const session = await world.create({
        device: { id: "", ipAddress: "", userAgent: "" },
        policy: { binding: { ipAddress: "off", userAgent: "off", deviceId: "enforce" } },
      });

      expect(await world.outcome(session, { binding: { ...known, deviceId: "" } })).toBe(
        "binding-mismatch",
      );
      expect(await world.outcome(session, { binding: known })).toBe("binding-mismatch");
    });

    test("an enforced binding is skipped if the validation request has no binding at all", async (world) => {
      const session = await createBound(world, "deviceId", "enforce");

      expect(await world.outcome(session, { binding: undefined })).toBe("valid");
    });
  });
}

function describeRequirements(test: ContractCase): void {
  describe("authentication requirements", () => {
    test("an authentication time before 1970 is clamped to 0 rather than treated as unknown", async (world) => {
      const session = await world.create({
        authentication: { aal: 0, amr: [], authenticationAgeMs: START_MS + 1 },
      });

      expect(await world.validate(session)).toMatchObject({ authenticatedAtMs: 0 });
    });

    test("all authentication requirements must hold, and missing session data fails them, S-11", async (world) => {
      const sessions = [];
      for (const aal of [0, 1, 2]) {
        for (const amr of [[], ["pwd"], ["pwd", "otp"]]) {
          for (const authAgeMs of [undefined, 1_000, 9_000]) {
            const session = await world.create({
              authentication: { aal, amr, authenticationAgeMs: authAgeMs },
              policy: { maxSessionsPerSubject: 0 },
            });
            sessions.push({ session, aal, amr, authAgeMs });
          }
        }
      }
      const combinations = [0, 1, 2].flatMap((minAal) =>
        [undefined, 999, 1_000, 9_000].flatMap((maxAuthAgeMs) =>
          [[], ["otp"], ["otp", "pwd"]].map((requiredAmr) => ({
            minAal,
            maxAuthAgeMs,
            requiredAmr,
          })),
        ),
      );

      for (const { session, aal, amr, authAgeMs } of sessions) {
        const commands = combinations.map((requirements) =>
          world.validateCommand(session, { requirements, tenantId: TENANT }),
        );
        const replies = await world.validateTogether(commands);
        const expected = combinations.map(({ minAal, maxAuthAgeMs, requiredAmr }) => {
          if (aal < minAal || requiredAmr.some((method) => !amr.includes(method))) {
            return "insufficient-aal";
          }
          const isTooOld =
            maxAuthAgeMs !== undefined && (authAgeMs === undefined || authAgeMs > maxAuthAgeMs);
          return isTooOld ? "authentication-too-old" : "valid";
        });

        expect(replies.map(({ outcome }) => outcome)).toEqual(expected);
      }
    });

    for (const [offsetMs, outcome] of [
      [-1, "valid"],
      [0, "valid"],
      [1, "authentication-too-old"],
    ] as const) {
      test(`a validation at ${offsetMs} ms from the maximum authentication age returns "${outcome}"`, async (world) => {
        const session = await world.create({
          authentication: { aal: 0, amr: [], authenticationAgeMs: 0 },
        });
        await world.setTime(300_000 + offsetMs);

        expect(
          await world.outcome(session, {
            requirements: { minAal: 0, maxAuthAgeMs: 300_000, requiredAmr: [] },
          }),
        ).toBe(outcome);
      });
    }
  });
}
