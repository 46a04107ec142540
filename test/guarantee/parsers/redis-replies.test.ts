import { ScriptRunner } from "#server/store/redis/connection/script-runner.ts";
import {
  decodeRecord,
  packHistory,
  unpackHistory,
} from "#server/store/redis/scripts/decode-session.ts";
import type { Reply } from "#server/store/redis/scripts/reply.ts";
import { StoreBehindError } from "#server/store/store-error.ts";
import * as fc from "fast-check";
import { expect, inject, it, onTestFinished, vi } from "vitest";

import { createRedisHarness } from "../../kit/redis/harness.ts";
import { cause, World } from "../../store/contract/world.ts";
import { fuzz, resultOrError } from "./fuzz.ts";

const UNEXPECTED = /^Unexpected reply from a Redis script|^A Redis script returned the unknown/;
const REASON = "You logged out on another device";

/** Returns calls whose replies have every optional part between them. */
async function packingCalls(world: World): Promise<(() => Promise<unknown>)[]> {
  const { sessions } = world.store;
  const policy = { idleTimeoutMs: 1_000, recoveryWindowMs: 60_000 };
  const expired = await world.create({ policy, recoveryDigest: "a".repeat(64) });
  const authentication = { aal: 1, amr: [], authenticationAgeMs: 0 };
  const [live, revoked, rotated] = [
    await world.create({ authentication, policy: { historyVersions: 2 } }),
    await world.create(),
    await world.create(),
  ];
  await world.revoke(revoked, { cause: { ...cause(), reasonUser: REASON } });
  await world.update(live);
  await world.setTime(2_000);
  await world.rotate(rotated, "periodic");
  return [
    ...[live, revoked, rotated, expired].map((session) => () => world.validate(session)),
    ...[live, revoked].map((session) => () => sessions.read(session.sessionId)),
    () => sessions.read(live.sessionId, { history: true }),
    () => world.report([{ ...live, idleForMs: 0 }]),
  ];
}

it("a packed reply of Redis is decoded, or rejected as unexpected", async () => {
  const world = await World.open((options) => createRedisHarness(inject("redisUrl"), options));
  onTestFinished(() => world.close());
  const calls = await packingCalls(world);
  const run = vi.spyOn(ScriptRunner.prototype, "run");
  onTestFinished(() => {
    run.mockRestore();
  });
  const samples = [];
  for (const call of calls) {
    const expected = await call();
    const reply = (await run.mock.results.at(-1)?.value) as Reply;
    const parts = [reply].flat() as Buffer[];
    for (const [index, valid] of parts.slice(0, 2).entries()) {
      samples.push({ call, expected, valid, parts, index, isList: Array.isArray(reply) });
    }
  }

  await fuzz("packed Redis replies", {
    samples: fc.constantFrom(...samples),
    bytesMax: 1_048_576,
    async check(input, { call, expected, valid, parts, index, isList }) {
      run.mockClear().mockResolvedValue(isList ? parts.with(index, input) : input);
      const result = await call().catch((error: unknown) => error);
      if (input.equals(valid)) expect(result).toEqual(expected);
      if (result instanceof Error && !(result instanceof StoreBehindError)) {
        expect(result.message).toMatch(UNEXPECTED);
      }
      return !(result instanceof Error);
    },
  });
});

it("a history survives a round trip, and is rejected if its last entry is cut short", async () => {
  const data = fc.uint8Array({ minLength: 1 }).map((bytes) => Buffer.from(bytes));
  const entry = fc.record({ version: fc.maxSafeNat(), updatedAtMs: fc.maxSafeNat(), data });
  await fc.assert(
    fc.property(
      fc.array(entry, { minLength: 1 }),
      fc.integer({ min: 1, max: 20 }),
      (history, cut) => {
        const packed = packHistory(history);

        expect(unpackHistory(packed)).toEqual(history);
        expect(() => unpackHistory(packed.subarray(0, -cut))).toThrow(UNEXPECTED);
      },
    ),
  );
});

it("a record is rejected if it ends within a string", () => {
  const revoked = Buffer.concat([
    Buffer.of(1),
    Buffer.alloc(92),
    Buffer.of(5, 0),
    Buffer.from("Hello"),
  ]);

  expect(decodeRecord("00", revoked).end?.reasonUser).toBe("Hello");
  expect(
    resultOrError(TypeError, () => decodeRecord("00", revoked.subarray(0, -1))),
  ).toBeInstanceOf(TypeError);
});
