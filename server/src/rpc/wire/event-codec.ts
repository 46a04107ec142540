import { BinaryWriter } from "@bufbuild/protobuf/wire";
import {
  type Coverage as WireCoverage,
  type MessageFns,
  type Revision as WireRevision,
  Range as WireRange,
  ResetReason as WireResetReason,
  RevocationEvent as WireEvent,
  RevocationEventKind as WireEventKind,
  RotationTrigger as WireTrigger,
  SyncRevocationsResponse,
  WatchRevocationsResponse,
} from "@coatcheck/proto";
import { encodeItem } from "@coatcheck/proto/internal/item-frames";

import type { Coverage } from "../../revocations/log/tenant-filter.ts";
import type { EventRange, ResetReason, WatchCodec } from "../../revocations/log/watch-codec.ts";
import type { PastEvents } from "../../revocations/sync/past-events.ts";
import type { SyncResult } from "../../revocations/sync/sync-result.ts";
import {
  millisToDuration,
  millisToTimestamp,
  toWireEntity,
  toWireReason,
  toWireRevision,
  toWireTrigger,
} from "../../session/codec/convert.ts";
import type { EventTarget, RevocationEvent } from "../../session/event.ts";
import { putVarint, varintBytes } from "./varint.ts";

/*
 * Encodes the responses of WatchRevocations and SyncRevocations.
 *
 * Each event is encoded once, when it arrives, and its bytes are copied into every message that
 * carries it. This works because a protobuf message is the concatenation of its fields, and
 * `events` has the same field number in `RevocationBatch` and `SyncRevocationsResponse`. This
 * file's tests decode the output with the generated code, so they catch a changed field number.
 */

const EVENTS_FIELD = 2;
const BATCH_FIELD = 2;
const PAST_FIELD = 14;
const RANGES_FIELD = 1;
const LENGTH_DELIMITED = 2;

/** A Sync lists each partition's time only if the partitions differ by more than this, in ms. */
const LAG_IGNORED_MS = 1_000;

const EVENT = asField(EVENTS_FIELD, WireEvent);
const RANGE = asField(RANGES_FIELD, WireRange);

const RESET_REASONS: Readonly<Record<ResetReason, WireResetReason>> = {
  "too-old": WireResetReason.TOO_OLD,
  "history-forked": WireResetReason.HISTORY_FORKED,
};

/** Encodes the messages of the watch stream as protobuf. */
export const eventCodec: WatchCodec = {
  encodeEvent: (event) => encodeItem(EVENT, toWireEvent(event)),
  batch: (range, events) => encodeBatch([encodeItem(RANGE, toWireRange(range)), ...events]),
  join: (batches) =>
    (batches.length === 1 ? batches[0] : undefined) ?? encodeBatch(batches.map(fieldsOf)),
  progress: (ranges) =>
    encodeResponse({ $case: "progress", value: { ranges: ranges.map(toWireRange) } }),
  opened: ({ position, deploymentId, maxStalenessMs, coverage }) =>
    encodeResponse({
      $case: "opened",
      value: {
        position: position.map(toWireRevision),
        deploymentId,
        maxStaleness: millisToDuration(maxStalenessMs),
        coverage: toWireCoverage(coverage),
      },
    }),
  reset: ({ at, reason }) =>
    encodeResponse({
      $case: "reset",
      value: { at: at.map(toWireRevision), reason: RESET_REASONS[reason] },
    }),
  goaway: (reconnectWithinMs) =>
    encodeResponse({
      $case: "goaway",
      value: { reconnectWithin: millisToDuration(reconnectWithinMs) },
    }),
};

/** Creates a codec whose Opened message has the current bound, which incident mode may lower. */
export function codecWithCurrentBound(maxStalenessMs: () => number): WatchCodec {
  return {
    ...eventCodec,
    opened: (opening) => eventCodec.opened({ ...opening, maxStalenessMs: maxStalenessMs() }),
  };
}

/** The members of a Sync response that let its caller use signed sessions. */
export type SignedSessionGrant = Partial<
  Pick<SyncRevocationsResponse, "signedSessionKeys" | "storeTime" | "partitionLags">
>;

/**
 * Converts the partitions' times for a Sync response (P-162).
 *
 * A partition's time never goes back. Without the lags, one forward jump of one node's clock would
 * make the signed sessions of all other nodes look expired for weeks.
 */
export function toWireTimes(timesMs: readonly (number | undefined)[]): SignedSessionGrant {
  const latestMs = Math.max(0, ...timesMs.filter((timeMs) => timeMs !== undefined));
  const lagsMs = timesMs.map((timeMs = latestMs) => Math.floor(latestMs - timeMs));
  const storeTime = millisToTimestamp(latestMs);
  if (lagsMs.every((lagMs) => lagMs <= LAG_IGNORED_MS)) return { storeTime };
  return { storeTime, partitionLags: { millis: lagsMs.map(BigInt) } };
}

/** Encodes a Sync response. Its events are already encoded and are only copied. */
export function encodeSyncResponse(
  response: SyncResult,
  grant: {
    readonly deploymentId: string;
    readonly maxStalenessMs: number;
    readonly coverage?: Coverage | undefined;
    readonly delegationKeys?: string[];
    readonly signedSessions?: SignedSessionGrant | undefined;
    readonly past?: PastEvents | undefined;
  },
): Buffer {
  const rest = encodeItem(SyncRevocationsResponse, {
    ranges: response.ranges.map(toWireRange),
    events: [],
    heads: response.heads.map(toWireRevision),
    resets: [...response.resets].map(([reason, at]) => ({
      at: at.map(toWireRevision),
      reason: RESET_REASONS[reason],
    })),
    maxStaleness: millisToDuration(grant.maxStalenessMs),
    deploymentId: grant.deploymentId,
    coverage: toWireCoverage(grant.coverage),
    unchangedPartitions: response.unchanged,
    nextSyncMs: response.nextSyncMs,
    delegationKeys: grant.delegationKeys ?? [],
    signedSessionKeys: grant.signedSessions?.signedSessionKeys,
    storeTime: grant.signedSessions?.storeTime,
    partitionLags: grant.signedSessions?.partitionLags,
    past: undefined,
  });
  return Buffer.concat([rest, ...response.events, ...(grant.past ? [encodePast(grant.past)] : [])]);
}

function encodePast({ ranges, events }: PastEvents): Uint8Array {
  const encodedRanges = ranges.map((range) => encodeItem(RANGE, toWireRange(range)));
  return encodeBatch([...encodedRanges, ...events], PAST_FIELD);
}

/** Converts an event to its protobuf message. */
export function toWireEvent(event: RevocationEvent): WireEvent {
  return {
    revision: toWireRevision(event.revision),
    eventId: event.eventId,
    kind: event.kind === "revoked" ? WireEventKind.REVOKED : WireEventKind.CHANGED,
    trigger: event.trigger === undefined ? WireTrigger.UNSPECIFIED : toWireTrigger(event.trigger),
    target: toWireTarget(event.target),
    cutoff: event.cutoff === undefined ? undefined : toWireRevision(event.cutoff),
    tenantId: event.tenantId,
    reason: toWireReason(event.reason),
    initiatingEntity: toWireEntity(event.initiatingEntity),
    revokedAt: millisToTimestamp(event.atMs),
  };
}

function toWireTarget(target: EventTarget): WireEvent["target"] {
  switch (target.kind) {
    case "session":
      return { $case: "session", value: { sessionId: target.sessionId } };
    case "subject":
      return {
        $case: "subject",
        value: { subject: target.subject, except: [...target.except] },
      };
    case "tenant":
      return {
        $case: "tenant",
        value: {
          clientId: target.clientId,
          createdBefore:
            target.createdBeforeMs === undefined
              ? undefined
              : millisToTimestamp(target.createdBeforeMs),
        },
      };
    case "all":
      return { $case: "all", value: {} };
  }
}

function toWireCoverage(coverage: Coverage | undefined): WireCoverage | undefined {
  if (coverage === "every-tenant") return { everyTenant: true, tenantIds: [] };
  return coverage && { everyTenant: false, tenantIds: [...coverage] };
}

function toWireRange(range: EventRange): WireRange {
  const fromExclusive: WireRevision = toWireRevision(range.fromExclusive);
  return { fromExclusive, through: toWireRevision(range.through) };
}

function encodeBatch(fields: readonly Uint8Array[], fieldNumber = BATCH_FIELD): Uint8Array {
  const length = fields.reduce((sum, field) => sum + field.length, 0);
  const head = Buffer.allocUnsafe(1 + varintBytes(length));
  head[0] = tag(fieldNumber);
  putVarint(head, 1, length);
  return Buffer.concat([head, ...fields], head.length + length);
}

/** Removes a batch's one-byte tag and its varint length, whose last byte is below 0x80. */
function fieldsOf(batch: Uint8Array): Uint8Array {
  return batch.subarray(batch.findIndex((byte, index) => index > 0 && byte < 0x80) + 1);
}

/** Returns a codec that encodes a message together with the tag and length of its field. */
function asField<Message>(
  field: number,
  codec: MessageFns<Message>,
): Pick<MessageFns<Message>, "encode"> {
  return {
    encode: (message, writer = new BinaryWriter()) =>
      codec.encode(message, writer.uint32(tag(field)).fork()).join(),
  };
}

function encodeResponse(body: WatchRevocationsResponse["body"]): Uint8Array {
  return WatchRevocationsResponse.encode({ body }).finish();
}

function tag(field: number): number {
  return (field << 3) | LENGTH_DELIMITED;
}
