import { compareRevisions, type Revision } from "#server/session/revision.ts";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";

import { repetitions } from "../../../../kit/random/scale.ts";
import { byPartition, FIRST_GENERATION, ScriptedLog } from "../scripted-log.ts";
import { WatchBench } from "../watch-bench.ts";

type Command =
  | { readonly kind: "append"; readonly partition: number; readonly count: number }
  | { readonly kind: "fork"; readonly partition: number; readonly lost: number }
  | { readonly kind: "pass"; readonly ms: number }
  | { readonly kind: "hold"; readonly partition: number }
  | { readonly kind: "release" }
  | { readonly kind: "break"; readonly partition: number }
  | { readonly kind: "repair" }
  | { readonly kind: "notifications"; readonly on: boolean }
  | { readonly kind: "open"; readonly back: number; readonly reading: boolean }
  | { readonly kind: "take" };

const partition = fc.integer({ min: 0, max: 2 });
const always: fc.Arbitrary<Command>[] = [
  fc.record({
    kind: fc.constant("append" as const),
    partition,
    count: fc.integer({ min: 1, max: 40 }),
  }),
  fc.record({ kind: fc.constant("pass" as const), ms: fc.integer({ min: 0, max: 150 }) }),
  fc.record({ kind: fc.constant("hold" as const), partition }),
  fc.constant({ kind: "release" as const }),
  fc.record({ kind: fc.constant("break" as const), partition }),
  fc.constant({ kind: "repair" as const }),
  fc.record({ kind: fc.constant("notifications" as const), on: fc.boolean() }),
  fc.record({
    kind: fc.constant("open" as const),
    back: fc.integer({ min: -3, max: 60 }),
    reading: fc.boolean(),
  }),
  fc.constant({ kind: "take" as const }),
];
const forks: fc.Arbitrary<Command> = fc.record({
  kind: fc.constant("fork" as const),
  partition,
  lost: fc.integer({ min: 0, max: 5 }),
});

interface Opened {
  readonly sink: Awaited<ReturnType<WatchBench["open"]>>;
  readonly from: ReadonlyMap<number, Revision>;
}

/** Runs the commands, removes all faults, and lets every stream catch up. */
async function runCommands(
  commands: readonly Command[],
  log: ScriptedLog,
): Promise<{ readonly bench: WatchBench; readonly streams: readonly Opened[] }> {
  const bench = await new WatchBench({ ringCapacity: 32 }, log).start();
  const streams: Opened[] = [];
  for (const command of commands) await step(command, bench, streams);
  log.broken.clear();
  log.releaseHeld();
  log.notifies = true;
  for (const { sink } of streams) sink.reading = true;
  for (let turn = 0; turn < 20; turn += 1) {
    for (const { sink } of streams) sink.take();
    await bench.pass(100);
  }
  return { bench, streams };
}

async function step(command: Command, bench: WatchBench, streams: Opened[]): Promise<void> {
  const { log } = bench;
  switch (command.kind) {
    case "append":
      log.appendMany(command.partition, command.count);
      return;
    case "fork":
      log.fork(command.partition, command.lost);
      return;
    case "pass":
      await bench.pass(command.ms);
      return;
    case "hold":
      log.held.add(command.partition);
      return;
    case "release":
      log.releaseHeld();
      return;
    case "break":
      log.broken.add(command.partition);
      return;
    case "repair":
      log.broken.clear();
      return;
    case "notifications":
      log.notifies = command.on;
      return;
    case "open": {
      const position = [0, 1, 2].map((at) => {
        const head = log.head(at);
        return { ...head, sequence: Math.max(0, head.sequence - command.back) };
      });
      const sink = await bench.open({ position, reading: command.reading });
      streams.push({ sink, from: byPartition(position) });
      return;
    }
    case "take":
      for (const { sink } of streams) sink.take();
  }
}

/**
 * Regression: a log read failed, another watcher's read supplied the events, and the timer spun.
 */
const BUSY_LOOP_REGRESSION: Command[] = [
  { kind: "append", partition: 1, count: 33 },
  { kind: "open", back: 33, reading: false },
  { kind: "open", back: 33, reading: false },
  { kind: "take" },
  { kind: "break", partition: 1 },
  { kind: "release" },
];

describe("the transition from Opened through the backlog to live events", () => {
  it("neither loses nor repeats an event under any interleaving (R3, I5–I8)", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.oneof(...always), { minLength: 1, maxLength: 40 }),
        async (commands) => {
          const { bench, streams } = await runCommands(commands, new ScriptedLog());

          for (const { sink, from } of streams) {
            if (sink.isReleased) {
              // Closed for not reading, or for being ahead for L. Its messages must still have no
              // gap.
              sink.read();
              continue;
            }
            const reader = sink.read();
            expect(reader.resets).toEqual([]);
            let expected = 0;
            for (const at of [0, 1, 2]) {
              const { sequence } = bench.log.head(at);
              const start = from.get(at)?.sequence ?? 0;
              // Only the partition in which the client is still ahead of the log is omitted.
              const position = start > sequence ? undefined : BigInt(sequence);
              expect(reader.applied.get(at)?.sequence).toBe(position);
              expected += Math.max(0, sequence - start);
            }
            expect(reader.events).toHaveLength(expected);
          }
          bench.watchers.close();
          bench.hub.stop();
          await bench.pass(0);
          expect(bench.clock.timerCount).toBe(0);
        },
      ),
      { numRuns: repetitions(600), examples: [[BUSY_LOOP_REGRESSION]] },
    );
  });

  it("has no silent gap if the log forks and is trimmed (I6)", async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.oneof(...always, forks), { minLength: 1, maxLength: 40 }),
        async (commands) => {
          const { bench, streams } = await runCommands(commands, new ScriptedLog(50));

          for (const { sink, from } of streams) {
            const reader = sink.read();
            if (sink.isReleased) continue;
            for (const at of [0, 1, 2]) {
              const head = bench.log.head(at);
              const applied = reader.applied.get(at);
              const start = from.get(at);
              if (start !== undefined && compareRevisions(start, head) > 0) {
                expect(applied).toBeUndefined();
                continue;
              }
              expect(applied?.generation).toBe(BigInt(head.generation));
              expect(applied?.sequence).toBe(BigInt(head.sequence));
            }
          }
          bench.watchers.close();
          bench.hub.stop();
        },
      ),
      { numRuns: repetitions(600) },
    );
  });

  it("starts every partition in the log's first generation", async () => {
    const { bench } = await runCommands([{ kind: "pass", ms: 1 }], new ScriptedLog());

    expect(bench.hub.heads().every(({ generation }) => generation === FIRST_GENERATION)).toBe(true);
    bench.hub.stop();
  });
});
