import { describe, expect } from "vitest";

import {
  type ContractCase,
  freshDigest,
  mustBe,
  request,
  type SessionCredential,
  START_MS,
  type World,
} from "../world.ts";

const MINUTE = { idleTimeoutMs: 60_000, recoveryWindowMs: 0, retentionMs: 10_000 };

async function setIdle(
  world: World,
  session: Pick<SessionCredential, "sessionId">,
  idleTimeoutMs: number,
) {
  return mustBe(await world.update(session, { data: undefined, idleTimeoutMs }), "updated").record;
}

export function describeIdleTimeout(test: ContractCase): void {
  describe("changing the idle timeout", () => {
    describeChange(test);
    describeCeiling(test);
  });
}

function describeChange(test: ContractCase): void {
  test("a longer timeout counts from now, without an event or a new version", async (world) => {
    const session = await world.create({ policy: MINUTE });
    await world.setTime(1_000);

    expect(await setIdle(world, session, 120_000)).toMatchObject({
      idleTimeoutMs: 120_000,
      lastSeenAtMs: START_MS + 1_000,
      absoluteDeadlineMs: session.record.absoluteDeadlineMs,
      version: 1,
      data: session.record.data,
    });

    expect(await world.events()).toEqual([]);
    await world.reapAt(120_999);
    expect(await world.outcome(session)).toBe("valid");
    await world.setTime(121_000);
    expect(await world.outcome(session)).toBe("expired-idle");
  });

  for (const idleTimeoutMs of [60_000, 0]) {
    test(`shortening a timeout of ${idleTimeoutMs} ms appends an event and reaps sooner`, async (world) => {
      const session = await world.create({ policy: { ...MINUTE, idleTimeoutMs } });

      await setIdle(world, session, 2_000);

      expect(await world.events()).toMatchObject([{ kind: "changed", trigger: undefined }]);
      await world.reapAt(12_000);
      expect(await world.state(session)).toBe("gone");
    });
  }

  test("a longer timeout does not move the absolute deadline", async (world) => {
    const session = await world.create({ policy: { ...MINUTE, absoluteTimeoutMs: 90_000 } });

    await setIdle(world, session, 600_000);

    await world.setTime(90_000);
    expect(await world.outcome(session)).toBe("expired-absolute");
  });

  test("a change revives no ended session", async (world) => {
    const [expired, revoked] = [await world.create({ policy: MINUTE }), await world.create()];
    await world.revoke(revoked);
    await world.setTime(60_000);

    for (const session of [expired, revoked]) {
      const result = await world.update(session, { data: undefined, idleTimeoutMs: 600_000 });
      expect(result.kind).toBe("not-live");
      expect(await world.state(session)).not.toBe("active");
    }
  });

  test("data and timeout change together, or not at all", async (world) => {
    const session = await world.create({ policy: MINUTE });

    await world.update(session, { expectedVersion: 7, idleTimeoutMs: 5_000 });
    expect((await world.validate(session)).record?.idleTimeoutMs).toBe(60_000);
    const { record } = mustBe(await world.update(session, { idleTimeoutMs: 5_000 }), "updated");

    expect(record).toMatchObject({
      idleTimeoutMs: 5_000,
      version: 2,
      data: Buffer.from("new facts"),
    });
  });

  test("a retry does not undo a later change of the timeout", async (world) => {
    const session = await world.create({ policy: MINUTE });
    const first = { data: undefined, idleTimeoutMs: 120_000, request: request("first") };
    await world.update(session, first);
    await setIdle(world, session, 5_000);

    const { record } = mustBe(await world.update(session, first), "updated");

    expect(record.idleTimeoutMs).toBe(5_000);
  });
}

function describeCeiling(test: ContractCase): void {
  test("the ceiling limits every change", async (world) => {
    const session = await world.create({ policy: MINUTE, maxIdleTimeoutMs: 90_000 });

    const granted = [];
    for (const wantedMs of [600_000, 5_000, 90_001]) {
      granted.push((await setIdle(world, session, wantedMs)).idleTimeoutMs);
    }

    expect(granted).toEqual([90_000, 5_000, 90_000]);
  });

  for (const maxIdleTimeoutMs of [90_000, undefined]) {
    test(`a recovery keeps a changed timeout and the ceiling ${maxIdleTimeoutMs}`, async (world) => {
      const recoveryDigest = freshDigest();
      const policy = { ...MINUTE, recoveryWindowMs: 60_000 };
      const { sessionId } = await world.create({ policy, maxIdleTimeoutMs, recoveryDigest });
      await setIdle(world, { sessionId }, 5_000);
      await world.setTime(5_000);

      const recovered = await world.create({ policy, recovers: { sessionId, recoveryDigest } });

      expect(recovered.record.idleTimeoutMs).toBe(5_000);
      const { idleTimeoutMs } = await setIdle(world, recovered, 600_000);
      expect(idleTimeoutMs).toBe(maxIdleTimeoutMs ?? 600_000);
    });
  }
}
