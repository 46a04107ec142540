import { GroupEvents } from "#server/revocations/log/group-events.ts";
import type { RevocationEvent } from "#server/session/event.ts";
import type { Revision } from "#server/session/revision.ts";
import type { PullResult } from "#server/store/revocation-log.ts";
import * as fc from "fast-check";
import { expect, it } from "vitest";

function at(sequence: number, generation = 1): Revision {
  return { partition: 0, generation, sequence };
}

/** A log whose events are numbered from 1, with an index that begins at its head. */
function createLog(areGroups: readonly boolean[]) {
  const log = { events: [] as RevocationEvent[], trimmed: 0, read: 0 };
  function write(isGroup: boolean): RevocationEvent {
    const sequence = log.events.length + 1;
    const event = {
      revision: at(sequence),
      atMs: sequence,
      target: { kind: isGroup ? "all" : "session" },
    };
    log.events.push(event as RevocationEvent);
    return event as RevocationEvent;
  }
  async function pullHistory(
    _partition: number,
    from: Revision | undefined,
    limit: number,
  ): Promise<PullResult> {
    await Promise.resolve();
    const [after, head] = [from?.sequence ?? 0, at(log.events.length)];
    if (after < log.trimmed) return { verdict: "too-old", events: [], head, through: head };
    const events = log.events.slice(after, after + Math.min(limit, 8));
    log.read += events.length;
    return { verdict: "continue", events, head, through: events.at(-1)?.revision ?? head };
  }
  for (const isGroup of areGroups) write(isGroup);
  return { log, write, index: new GroupEvents({ pullHistory }, at(areGroups.length)) };
}

it("returns exactly the log's group events, whatever happens during a lookup", async () => {
  const steps = fc.array(fc.tuple(fc.constantFrom("append", "evict", "look", "wait"), fc.nat(60)), {
    maxLength: 60,
  });
  await fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 30 }), steps, async (before, generated) => {
      const { log, write, index } = createLog(before);
      const lookups: Promise<void>[] = [];
      async function look(from: number): Promise<void> {
        const known = log.events.length;
        const range = await index.after(at(from));
        const through = range?.through.sequence ?? NaN;
        expect(through).toBeGreaterThanOrEqual(Math.max(from, known));
        expect(range?.events).toEqual(
          log.events.slice(from, through).filter(({ target }) => target.kind === "all"),
        );
      }
      for (const [step, number] of generated) {
        if (step === "append") index.append(write(number % 2 === 0));
        else if (step === "evict") index.evict(number, number % 7);
        else if (step === "look") lookups.push(look(number));
        else await Promise.resolve();
      }
      await Promise.all(lookups);
    }),
  );
});

it("reads each event from before its start once, however many lookups need it", async () => {
  const { log, index } = createLog(Array<boolean>(40).fill(false));

  await Promise.all([30, 10, 20, 10, 0].map((sequence) => index.after(at(sequence))));
  await index.after(at(5));

  expect(log.read).toBe(40);
});

it("cannot tell if the log was trimmed, and vouches for nothing in another generation", async () => {
  const { log, index } = createLog([true, false, true]);
  log.trimmed = 2;

  expect(await index.after(at(1))).toBeUndefined();
  expect(await index.after(at(1, 2))).toEqual({ events: [], through: at(1, 2) });
});
