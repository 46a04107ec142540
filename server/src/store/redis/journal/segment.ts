import { crc32 } from "node:zlib";

import { PARTITION_COUNT } from "../../../session/partition.ts";
import type { Revision } from "../../../session/revision.ts";
import type { StoredIncident } from "../failover/state/latest-incidents.ts";

/*
 * The format of a segment, which is one file of the revocation journal. Each line starts with the
 * CRC-32 of the rest of the line, and holds an event, the journal's state, or a receipt:
 *
 *   <crc> <partition> <generation> <sequence> <time> <the event's effect as JSON>
 *   <crc> state <JSON>
 *   <crc> receipt <JSON>
 *
 * An import mapping is written like an event, under the number from `importLane`.
 *
 * A segment is never appended to after a failed write or a restart. Text after the last line break
 * is therefore a torn write, which was never acknowledged, and any other invalid line is damage.
 */

/** The largest expected size of a segment, beyond which a writer starts the next one. */
export const SEGMENT_BYTES = 1024 * 1024;

const CRC_LENGTH = 8;
const STATE = "state ";
const RECEIPT = "receipt ";

/** An event that ended sessions or a token, or that must end a session if it is lost. */
export interface JournalEvent {
  readonly revision: Revision;
  readonly atMs: number;
  /** The event as `reassert_events.lua` takes it. It has no token and no subject in clear text. */
  readonly effect: object;
}

/** The values that outlive events. Every segment repeats them. */
export interface JournalState {
  /** The Unix time at which the journal was created, in ms. */
  readonly sinceMs: number;
  /** The longest lifetime that any session was granted, including its recovery window, in ms. */
  readonly lifetimeMs: number;
  /** The ids of the deployments whose revocations the journal has recorded. */
  readonly deploymentIds: readonly string[];
  /** The latest incident mode of each partition that ever had one. */
  readonly incidents: Readonly<Record<string, StoredIncident>>;
}

/** The state of a journal without segments. */
export const NO_STATE: JournalState = {
  sinceMs: Infinity,
  lifetimeMs: 0,
  deploymentIds: [],
  incidents: {},
};

/** A deployment gets a new id only if Redis is emptied, so a few are enough. */
const DEPLOYMENT_IDS_MAX = 16;

/** A record of another segment, which shows later if that segment was deleted or shortened. */
export interface Receipt {
  readonly name: string;
  readonly lines: number;
  readonly newestMs: number;
  /** The time until which the segment must exist. */
  readonly untilMs: number;
}

/** The facts about a segment that stay in memory. */
export interface SegmentSummary {
  readonly lines: number;
  /** The highest revision of each generation in each partition, with the time of its event. */
  readonly latest: readonly (Revision & { readonly atMs: number })[];
  /** The time of the newest event in it or in one of its receipts, or 0 if there is none. */
  readonly newestMs: number;
  readonly state: JournalState;
  readonly receipts: readonly Receipt[];
  readonly isDamaged: boolean;
}

/**
 * Returns the number that stands for the partition in the lines of its import mappings. Release
 * 88e20c3d treats an unknown kind of line as damage, but retains these lines and replays none.
 */
export function importLane(partition: number): number {
  return PARTITION_COUNT + partition;
}

export function eventLine({ revision, atMs, effect }: JournalEvent): string {
  const { partition, generation, sequence } = revision;
  return toLine(`${partition} ${generation} ${sequence} ${atMs} ${JSON.stringify(effect)}`);
}

export function stateLine(state: JournalState): string {
  return toLine(STATE + JSON.stringify(state));
}

export function receiptLine(receipt: Receipt): string {
  return toLine(RECEIPT + JSON.stringify(receipt));
}

/** Combines two states, so that neither loses anything. */
export function mergeStates(older: JournalState, newer: JournalState): JournalState {
  const incidents = { ...older.incidents };
  for (const [partition, incident] of Object.entries(newer.incidents)) {
    if (incident.rank > (incidents[partition]?.rank ?? 0)) incidents[partition] = incident;
  }
  const deploymentIds = new Set([...older.deploymentIds, ...newer.deploymentIds]);
  return {
    sinceMs: Math.min(older.sinceMs, newer.sinceMs),
    lifetimeMs: Math.max(older.lifetimeMs, newer.lifetimeMs),
    deploymentIds: [...deploymentIds].slice(-DEPLOYMENT_IDS_MAX),
    incidents,
  };
}

/** Verifies every line of a segment, and summarizes the valid ones. */
export function summarize(text: string): SegmentSummary {
  const lines = linesOf(text);
  const latest = new Map<string, SegmentSummary["latest"][number]>();
  const receipts: Receipt[] = [];
  let [newestMs, state, isDamaged] = [0, NO_STATE, false];
  for (const line of lines) {
    const body = bodyOf(line);
    if (body?.startsWith(STATE) === true) {
      state = mergeStates(state, JSON.parse(body.slice(STATE.length)) as JournalState);
      continue;
    }
    if (body?.startsWith(RECEIPT) === true) {
      const receipt = JSON.parse(body.slice(RECEIPT.length)) as Receipt;
      receipts.push(receipt);
      newestMs = Math.max(newestMs, receipt.newestMs);
      continue;
    }
    const event = body === undefined ? undefined : headOf(body);
    if (event === undefined) {
      isDamaged = true;
      continue;
    }
    const { revision, atMs } = event;
    const key = `${revision.partition} ${revision.generation}`;
    if (revision.sequence > (latest.get(key)?.sequence ?? 0))
      latest.set(key, { ...revision, atMs });
    newestMs = Math.max(newestMs, atMs);
  }
  return {
    lines: lines.length,
    latest: [...latest.values()],
    newestMs,
    state,
    receipts,
    isDamaged,
  };
}

/** Returns a partition's valid events among the lines from index `start` up to index `end`. */
export function eventsOf(
  text: string,
  partition: number,
  [start, end]: readonly [start: number, end: number],
): readonly JournalEvent[] {
  const prefix = `${partition} `;
  return linesOf(text)
    .slice(start, end)
    .flatMap((line) => {
      const body = line.startsWith(prefix, CRC_LENGTH + 1) ? bodyOf(line) : undefined;
      const head = body === undefined ? undefined : headOf(body);
      if (body === undefined || head === undefined) return [];
      return [{ ...head, effect: JSON.parse(body.slice(body.indexOf("{"))) as object }];
    });
}

function toLine(body: string): string {
  return `${checksumOf(body)}${body}\n`;
}

function checksumOf(body: string): string {
  return `${crc32(body).toString(16).padStart(CRC_LENGTH, "0")} `;
}

function linesOf(text: string): readonly string[] {
  return text.split("\n").slice(0, -1);
}

/** Returns the line without its checksum, or undefined if the checksum is wrong. */
function bodyOf(line: string): string | undefined {
  const body = line.slice(CRC_LENGTH + 1);
  return line.startsWith(checksumOf(body)) ? body : undefined;
}

function headOf(body: string): Omit<JournalEvent, "effect"> | undefined {
  const match = /^(\d+) (\d+) (\d+) (\d+) \{/.exec(body);
  if (match === null) return undefined;
  const [, partition, generation, sequence, atMs] = match;
  return {
    revision: {
      partition: Number(partition),
      generation: Number(generation),
      sequence: Number(sequence),
    },
    atMs: Number(atMs),
  };
}
