import type { Follow } from "#client/follow/followers.ts";
import { describe, expect, it } from "vitest";

import { authorityError } from "../support/fake-transport.ts";
import { L_MS, rev, revoked } from "../support/fixtures.ts";
import { createFollowing, idAt, idOf } from "../support/followed-sessions.ts";

const RECHECKS_MAX = 128;
/** With one call at a time, each of which takes a second, the last follower waits for a minute. */
const SLOW = { options: { inFlightMax: 2 }, count: 60 };

function countAborted(follows: readonly Follow[]): number {
  return follows.filter(({ signal }) => signal.aborted).length;
}

/** Returns followers whose rechecks after a reset are all due. */
async function afterReset(count: number, options?: Parameters<typeof createFollowing>[0]) {
  const following = await createFollowing(options);
  const follows = await following.follow(count);
  following.reset();
  following.clock.advance(L_MS / 2);
  await following.clock.advanceAsync(0);
  return { ...following, follows };
}

describe("the rechecks after a reset", () => {
  it("run 128 at a time, and reach every follower once", async () => {
    const { takeCalls, accept, follows } = await afterReset(300);
    const rounds: string[][] = [];

    for (let calls = takeCalls(); calls.length > 0; calls = takeCalls()) {
      rounds.push(calls.map(idOf));
      await accept(calls);
    }

    expect(rounds.map(({ length }) => length)).toEqual([RECHECKS_MAX, RECHECKS_MAX, 44]);
    expect(new Set(rounds.flat()).size).toBe(300);
    expect(countAborted(follows)).toBe(0);
  });

  it("leave half of a small inFlightMax to the service's requests", async () => {
    const { takeCalls } = await afterReset(100, { inFlightMax: 20 });

    expect(takeCalls()).toHaveLength(10);
  });

  it("stay within the limit through a further reset", async () => {
    const { takeCalls, accept, reset } = await afterReset(300);

    reset();
    await accept(takeCalls());

    expect(takeCalls()).toHaveLength(RECHECKS_MAX);
  });

  it("do not delay the check after an event, which replaces the queued one", async () => {
    const { takeCalls, accept, emit } = await afterReset(RECHECKS_MAX + 2);
    const running = takeCalls();
    const sessionId = idAt(RECHECKS_MAX + 1);

    await emit(revoked(rev(11), { kind: "changed", target: { kind: "session", sessionId } }));
    const urgent = takeCalls();
    await accept([...urgent, ...running]);

    expect(urgent.map(idOf)).toEqual([sessionId]);
    expect(takeCalls().map(idOf)).toEqual([idAt(RECHECKS_MAX)]);
  });

  it("skip a follower that was closed in the queue", async () => {
    const { takeCalls, accept, follows } = await afterReset(RECHECKS_MAX + 2);

    follows[RECHECKS_MAX]?.close();
    await accept(takeCalls());

    expect(takeCalls().map(idOf)).toEqual([idAt(RECHECKS_MAX + 1)]);
  });

  it("close no follower for its wait, even between two failed checks", async () => {
    const { clock, takeCalls, accept, fail, follows } = await afterReset(SLOW.count, SLOW.options);
    const unlucky = idAt(0);
    let failures = 0;

    for (let second = 0; second < SLOW.count + 10; second += 1) {
      const calls = takeCalls();
      const fails = failures < 2 && calls.some((call) => idOf(call) === unlucky);
      if (fails) failures += 1;
      await (fails ? fail(calls) : accept(calls));
      await clock.advanceAsync(1_000);
    }

    expect(failures).toBe(2);
    expect(countAborted(follows)).toBe(0);
  });

  it("close no follower while every other call fails", async () => {
    const { clock, takeCalls, accept, fail, follows } = await afterReset(SLOW.count, SLOW.options);

    for (let second = 0; second < SLOW.count; second += 1) {
      await (second % 2 === 0 ? fail : accept)(takeCalls());
      await clock.advanceAsync(1_000);
    }

    expect(countAborted(follows)).toBe(0);
  });

  it("close no follower for two failures with a pause of the process between them", async () => {
    const { clock, takeCalls, fail, follows } = await afterReset(SLOW.count, SLOW.options);

    await fail(takeCalls());
    await clock.advanceAsync(40_000);
    await fail(takeCalls());
    await clock.advanceAsync(L_MS);

    expect(countAborted(follows)).toBe(0);
  });

  it.for(["succeed", "fail"])(
    "close the queued followers too after 30 s of failed calls, while Syncs %s",
    async (syncs) => {
      const following = await createFollowing(SLOW.options);
      const { transport, clock, takeCalls, fail } = following;
      const follows = await following.follow(SLOW.count);
      following.reset();
      if (syncs === "fail") transport.syncAt = undefined;
      const abortedCounts: number[] = [];

      for (let second = 0; second < 37; second += 1) {
        await clock.advanceAsync(1_000);
        transport.lastSync.reply.reject(authorityError("timeout"));
        await fail(takeCalls());
        abortedCounts.push(countAborted(follows));
      }

      expect([abortedCounts[30], abortedCounts.at(-1)]).toEqual([0, SLOW.count]);
      expect(follows.at(-1)?.signal.reason).toEqual({ kind: "unavailable", reason: "unreachable" });
    },
  );
});
