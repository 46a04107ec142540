// When a voter consents to electing a superseded primary (P-145).

import { silentLog } from "#server/base/log.ts";
import { Failback } from "#server/store/redis/votes/failback.ts";
import { ManualClock } from "#server/testing/manual-clock.ts";
import { expect, it, vi } from "vitest";

const KNOWN_EPOCH = 4;
const WORKING = { status: "VOTED", failback: "" };
const SUPERSEDED = {
  ...{ status: "SUPERSEDED", failback: "CONSENT", generation: 30, elected: 10 },
  ...{ probe: 0, answered: 0, votedAtMs: 0, othersVotedAtMs: 0, majorityAtMs: 0 },
};

function start(epoch: number | undefined, allowsFailback = false) {
  const clock = new ManualClock();
  const readEpoch = vi.fn(() => Promise.resolve(epoch));
  const failback = new Failback({ clock, readEpoch, allowsFailback, log: silentLog });
  async function consentsAfter(seconds: number, changes = {}): Promise<boolean> {
    const tally = { ...SUPERSEDED, ...changes };
    for (let second = 0; second < seconds; second += 1) {
      await clock.advance(1_000);
      failback.record(0, tally);
      await Promise.resolve();
    }
    return failback.consents(0, tally.generation, KNOWN_EPOCH);
  }
  return { clock, readEpoch, consentsAfter };
}

it("consents in a newer epoch, once other instances have had time to replay", async () => {
  const { consentsAfter } = start(KNOWN_EPOCH + 1);
  expect([await consentsAfter(6), await consentsAfter(1)]).toEqual([false, true]);
});

it.each([undefined, 0, KNOWN_EPOCH])("never consents in epoch %s", async (epoch) => {
  expect(await start(epoch).consentsAfter(600)).toBe(false);
});

it("does not carry an epoch into another generation", async () => {
  const { readEpoch, consentsAfter } = start(KNOWN_EPOCH + 1);
  await consentsAfter(10);
  readEpoch.mockReturnValue(new Promise(() => undefined));

  expect(await consentsAfter(0, { generation: 31 })).toBe(false);
  expect(await consentsAfter(10, { generation: 31 })).toBe(false);
});

it("needs an uninterrupted minute with the opt-in", async () => {
  const { clock, consentsAfter } = start(undefined, true);
  await consentsAfter(50);
  await consentsAfter(1, WORKING);
  expect(await consentsAfter(50)).toBe(false);
  await clock.advance(20_000);

  expect([await consentsAfter(60), await consentsAfter(1)]).toEqual([false, true]);
});

it("reads a working primary's epoch once a minute", async () => {
  const { readEpoch, consentsAfter } = start(KNOWN_EPOCH);
  await consentsAfter(120, WORKING);
  expect(readEpoch).toHaveBeenCalledTimes(2);
});
