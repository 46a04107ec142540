import type { SyncResult } from "#server/revocations/sync/sync-result.js";
import type { Revision } from "#server/session/revision.js";
import {
  ResetReason,
  type Range,
  type Revision as WireRevision,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";

import { byPartition, showPlace, showTime } from "./notation.js";

/** Turns a generation of the log into one of a page. */
type PageGeneration = (generation: number) => number;

const REASONS: ReadonlyMap<ResetReason, string> = new Map([
  [ResetReason.TOO_OLD, "too-old"],
  [ResetReason.HISTORY_FORKED, "history-forked"],
]);

/** A message of a stream. */
export function showMessage(message: WatchRevocationsResponse, page: PageGeneration): string {
  const { body } = message;
  switch (body?.$case) {
    case "opened":
      return `opened ${showPlaces(body.value.position.map(fromWire), page)}`;
    case "batch": {
      const { ranges, events } = body.value;
      return `batch ${showRanges(ranges.map(fromWireRange), page)}, events: ${events.length}`;
    }
    case "progress":
      return `progress ${showRanges(body.value.ranges.map(fromWireRange), page)}`;
    case "reset":
      return `reset ${showPlaces(body.value.at.map(fromWire), page)}, ${REASONS.get(body.value.reason) ?? "no reason"}`;
    case "goaway":
      return `goaway within ${showTime(Number(body.value.reconnectWithin?.seconds ?? 0n) * 1_000)}`;
    case undefined:
      return "nothing";
  }
}

/** The answer to a Sync. */
export function showSync(answer: SyncResult, page: PageGeneration): readonly string[] {
  const ranges = answer.ranges.toSorted((a, b) => a.through.partition - b.through.partition);
  const heads = answer.heads.toSorted((a, b) => a.partition - b.partition);
  return [
    ...[...answer.resets].map(([reason, at]) => `reset ${showPlaces(at, page)}, ${reason}`),
    `ranges ${showRanges(ranges, page)}`,
    `events: ${answer.events.length}`,
    `heads ${showPlaces(heads, page)}`,
  ];
}

interface Stretch {
  readonly fromExclusive: Revision;
  readonly through: Revision;
}

function showRanges(ranges: readonly Stretch[], page: PageGeneration): string {
  return byPartition(
    ranges.map(({ fromExclusive, through }) => [
      through.partition,
      `${showOnPage(fromExclusive, page)}..${showOnPage(through, page)}`,
    ]),
  ).join(", ");
}

function showPlaces(places: readonly Revision[], page: PageGeneration): string {
  return byPartition(places.map((at) => [at.partition, showOnPage(at, page)])).join(", ");
}

function showOnPage(at: Revision, page: PageGeneration): string {
  return showPlace({ ...at, generation: page(at.generation) });
}

function fromWire({ partition, generation, sequence }: WireRevision): Revision {
  return { partition, generation: Number(generation), sequence: Number(sequence) };
}

function fromWireRange({ fromExclusive, through }: Range): Stretch {
  if (fromExclusive === undefined || through === undefined) throw new Error("A range without ends");
  return { fromExclusive: fromWire(fromExclusive), through: fromWire(through) };
}
