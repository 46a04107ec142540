import { setImmediate as nextTurn } from "node:timers/promises";

import { describe, expect, it } from "vitest";

import { MAX_STALENESS_MS, ScriptedSink, WatchBench } from "../watch-bench.ts";

const STREAMS = 64;

/** Opens idle streams, of which a sixteenth are served in each event-loop turn. */
async function openStreams(): Promise<{ bench: WatchBench; sinks: readonly ScriptedSink[] }> {
  const bench = await new WatchBench({ streamsPerTurnMin: 1 }).start();
  const sinks = Array.from({ length: STREAMS }, () => new ScriptedSink());
  for (const sink of sinks) bench.serve(sink);
  await bench.pass(25);
  await passTurns(2 * STREAMS);
  return { bench, sinks };
}

async function passTurns(turns: number): Promise<void> {
  for (let turn = 0; turn < turns; turn += 1) await nextTurn();
}

function countReached(sinks: readonly ScriptedSink[]): number {
  return sinks.filter((sink) => sink.events().length > 0).length;
}

describe("many streams, P-97", () => {
  it("yield to the event loop, and all receive an event within sixteen turns", async () => {
    const { bench, sinks } = await openStreams();

    bench.log.append(1);
    await passTurns(1);
    expect(countReached(sinks)).toBe(4);
    await passTurns(15);

    expect(countReached(sinks)).toBe(STREAMS);
  });

  it("receive every event of a burst, in one message per round", async () => {
    const { bench, sinks } = await openStreams();

    for (let event = 0; event < 48; event += 1) {
      bench.log.append(event % 16);
      await passTurns(1);
    }
    await passTurns(16);

    for (const sink of sinks) {
      expect(new Set(sink.eventIds()).size).toBe(48);
      expect(sink.events()).toHaveLength(48);
      expect(sink.kinds().filter((kind) => kind === "batch").length).toBeLessThanOrEqual(4);
    }
  });

  it("all receive their events after a turn so long that Progress is due", async () => {
    const { bench, sinks } = await openStreams();
    bench.log.append(1);
    await passTurns(1);

    bench.clock.advance(MAX_STALENESS_MS / 4);
    await passTurns(1);

    expect(countReached(sinks)).toBe(STREAMS);
  });
});
