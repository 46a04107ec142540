import type { SyncResult } from "#server/revocations/sync/sync-result.ts";
import type { Revision } from "#server/session/revision.ts";
import {
  ErrorInfo,
  type Range,
  ResetReason,
  type Revision as WireRevision,
  type RevocationBatch,
  type StreamSyncsResponse_Item,
  type WatchRevocationsResponse,
} from "@coatcheck/proto";

import { byPartition, showPosition, showTime } from "./notation.ts";

/** Maps a log generation to its number in the scenario. */
type ScenarioGeneration = (generation: number) => number;

const REASONS: ReadonlyMap<ResetReason, string> = new Map([
  [ResetReason.TOO_OLD, "too-old"],
  [ResetReason.HISTORY_FORKED, "history-forked"],
]);

export function showMessage(
  message: WatchRevocationsResponse,
  toScenario: ScenarioGeneration,
): string {
  const { body } = message;
  switch (body?.$case) {
    case "opened":
      return `opened ${showPositions(body.value.position.map(fromWire), toScenario)}`;
    case "batch": {
      const { ranges, events } = body.value;
      return `batch ${showRanges(ranges.map(fromWireRange), toScenario)}, events: ${events.length}`;
    }
    case "progress":
      return `progress ${showRanges(body.value.ranges.map(fromWireRange), toScenario)}`;
    case "reset":
      return `reset ${showPositions(body.value.at.map(fromWire), toScenario)}, ${REASONS.get(body.value.reason) ?? "no reason"}`;
    case "goaway":
      return `goaway within ${showTime(Number(body.value.reconnectWithin?.seconds ?? 0n) * 1_000)}`;
    case undefined:
      return "nothing";
  }
}

export function showSync(answer: SyncResult, toScenario: ScenarioGeneration): readonly string[] {
  const ranges = answer.ranges.toSorted((a, b) => a.through.partition - b.through.partition);
  const heads = answer.heads.toSorted((a, b) => a.partition - b.partition);
  return [
    ...[...answer.resets].map(
      ([reason, at]) => `reset ${showPositions(at, toScenario)}, ${reason}`,
    ),
    `ranges ${showRanges(ranges, toScenario)}`,
    `events: ${answer.events.length}`,
    `heads ${showPositions(heads, toScenario)}`,
  ];
}

/** Formats the result of an item on a Sync stream, without its empty fields. */
export function showItemResult(
  { id, result }: StreamSyncsResponse_Item,
  toScenario: ScenarioGeneration,
): readonly string[] {
  if (result === undefined) return [`item ${id}: nothing`];
  if (result.$case === "status") {
    const reasons = result.value.details.filter(({ typeUrl }) => typeUrl.endsWith("ErrorInfo"));
    return reasons.map(({ value }) => `item ${id}: ${ErrorInfo.decode(value).reason}`);
  }
  const { resets, ranges, events, heads, unchangedPartitions, past, ...grant } = result.value;
  const unchanged = Array.from({ length: 32 }, (_, partition) => partition)
    .filter((partition) => (unchangedPartitions & (1 << partition)) !== 0)
    .map((partition) => [partition, "unchanged"] as const);
  const sorted = heads.map(fromWire).toSorted((a, b) => a.partition - b.partition);
  const moves = ranges
    .map(fromWireRange)
    .toSorted((a, b) => a.through.partition - b.through.partition);
  const boundMs = Number(grant.maxStaleness?.seconds ?? 0n) * 1_000;
  const source = grant.deploymentId === "" ? "" : `, from ${grant.deploymentId}`;
  const coverage = grant.coverage ? `, covers ${grant.coverage.tenantIds.join(",")}` : "";
  return [
    `item ${id}: ${result.$case}, grants ${showTime(boundMs)}${source}${coverage}`,
    ...resets.map((value) => showMessage({ body: { $case: "reset", value } }, toScenario)),
    ...(moves.length === 0 ? [] : [`ranges ${showRanges(moves, toScenario)}`]),
    ...(events.length === 0 ? [] : [`events: ${events.length}`]),
    ...(sorted.length === 0 ? [] : [`heads ${showPositions(sorted, toScenario)}`]),
    ...byPartition(unchanged),
    ...(past === undefined ? [] : [showPast(past, toScenario)]),
    ...(grant.nextSyncMs === 0 ? [] : [`next Sync after ${showTime(grant.nextSyncMs)}`]),
  ];
}

function showPast({ ranges, events }: RevocationBatch, toScenario: ScenarioGeneration): string {
  const sorted = ranges
    .map(fromWireRange)
    .toSorted((a, b) => a.through.partition - b.through.partition);
  const shown = sorted.length === 0 ? "of no partition" : showRanges(sorted, toScenario);
  return `past ${shown}, events: ${events.length}`;
}

interface RevisionRange {
  readonly fromExclusive: Revision;
  readonly through: Revision;
}

function showRanges(ranges: readonly RevisionRange[], toScenario: ScenarioGeneration): string {
  return byPartition(
    ranges.map(({ fromExclusive, through }) => [
      through.partition,
      `${showInScenario(fromExclusive, toScenario)}..${showInScenario(through, toScenario)}`,
    ]),
  ).join(", ");
}

function showPositions(positions: readonly Revision[], toScenario: ScenarioGeneration): string {
  return byPartition(positions.map((at) => [at.partition, showInScenario(at, toScenario)])).join(
    ", ",
  );
}

function showInScenario(at: Revision, toScenario: ScenarioGeneration): string {
  return showPosition({ ...at, generation: toScenario(at.generation) });
}

function fromWire({ partition, generation, sequence }: WireRevision): Revision {
  return { partition, generation: Number(generation), sequence: Number(sequence) };
}

function fromWireRange({ fromExclusive, through }: Range): RevisionRange {
  if (fromExclusive === undefined || through === undefined) throw new Error("A range without ends");
  return { fromExclusive: fromWire(fromExclusive), through: fromWire(through) };
}
