import type * as wire from "@coatcheck/proto";
import * as proto from "@coatcheck/proto";

import type {
  EventBatch,
  EventTarget,
  GapReason,
  Reset,
  ResetReason,
  RevocationEvent,
  SignedSessionKeys,
  SyncReply,
  Tenants,
  WatchMessage,
} from "../base/event.ts";
import { Token } from "../base/token.ts";
import type { ExpiryPage, SyncCall, WatchCall } from "./transport.ts";
import { fromEntity, fromReason, fromTrigger } from "./wire-enums.ts";
import {
  fromDuration,
  fromOptionalRevision,
  fromRange,
  fromRevision,
  fromTimestamp,
  toRevision,
} from "./wire-values.ts";

export function toWatchRequest(call: WatchCall): wire.WatchRevocationsRequest {
  return {
    position: call.position.map(toRevision),
    tenantIds: [...call.tenantIds],
    deploymentId: call.deploymentId,
    clientName: call.clientName,
    instanceId: call.instanceId,
    sdkVersion: call.sdkVersion,
    sparseProgress: call.sparseProgress ?? false,
  };
}

export function toSyncRequest(call: SyncCall): wire.SyncRevocationsRequest {
  return {
    ...toWatchRequest(call),
    staleAllowed: call.staleAllowed,
    staleAccepts: BigInt(call.staleAccepts),
    mayWait: call.mayWait ?? false,
    signedSessionKeysId: call.signedSessionKeysId,
    lookBack: call.lookBack && { floors: call.lookBack.map(toRevision) },
  };
}

/** Decodes a Sync response. A response without a staleness bound grants no lease. */
export function fromSyncResponse(response: wire.SyncRevocationsResponse): SyncReply {
  const { nextSyncMs, delegationKeys, signedSessionKeys, storeTime, partitionLags } = response;
  return {
    ranges: response.ranges.map(fromRange),
    events: response.events.map(fromEvent),
    heads: response.heads.map(fromRevision),
    resets: response.resets.map(fromReset),
    maxStalenessMs: fromDuration(response.maxStaleness, 0),
    deploymentId: response.deploymentId,
    coverage: fromCoverage(response.coverage),
    ...(nextSyncMs > 0 && { nextSyncMs }),
    delegationKeys,
    ...(signedSessionKeys && { signedSessionKeys: fromSignedSessionKeys(signedSessionKeys) }),
    ...(storeTime && { storeTimeMs: fromTimestamp(storeTime) }),
    ...(partitionLags && { partitionLagsMs: partitionLags.millis.map(Number) }),
    ...(response.past && { past: fromBatch(response.past) }),
  };
}

function fromBatch({ ranges, events }: wire.RevocationBatch): EventBatch {
  return { ranges: ranges.map(fromRange), events: events.map(fromEvent) };
}

function fromSignedSessionKeys({ id, keys }: wire.SignedSessionKeys): SignedSessionKeys {
  return {
    id,
    keys: keys.map(({ name, publicKey, decryptionKey }) => ({
      name,
      publicKey: Buffer.from(publicKey).toString("base64"),
      decryptionKey: new Token(Buffer.from(decryptionKey).toString("base64")),
    })),
  };
}

/**
 * Decodes a stream message; undefined for an unknown kind, which a newer authority may send.
 * Skipping it is safe, because the ranges of later messages reveal any gap in the log.
 */
export function fromWatchResponse(
  response: wire.WatchRevocationsResponse,
): WatchMessage | undefined {
  const { body } = response;
  switch (body?.$case) {
    case "opened":
      return {
        kind: "opened",
        position: body.value.position.map(fromRevision),
        deploymentId: body.value.deploymentId,
        maxStalenessMs: fromDuration(body.value.maxStaleness, 0),
        coverage: fromCoverage(body.value.coverage),
      };
    case "batch":
      return { kind: "batch", ...fromBatch(body.value) };
    case "progress":
      return { kind: "progress", ranges: body.value.ranges.map(fromRange) };
    case "reset":
      return { kind: "reset", reset: fromReset(body.value) };
    case "goaway":
      return { kind: "goaway", reconnectWithinMs: fromDuration(body.value.reconnectWithin, 0) };
    case undefined:
      return undefined;
  }
}

export function fromExpiriesResponse({ pages }: wire.ListExpiriesResponse): readonly ExpiryPage[] {
  return pages.map((page) => ({
    ...page,
    gap: fromExpiryGap(page.gap),
    expiries: page.expiries.map(({ recordedAt, ...expiry }) => ({
      ...expiry,
      recordedAtMs: fromTimestamp(recordedAt),
    })),
  }));
}

function fromExpiryGap(gap: wire.ExpiryGap): GapReason | undefined {
  switch (gap) {
    case proto.ExpiryGap.UNSPECIFIED:
      return undefined;
    case proto.ExpiryGap.MISSING:
      return "too-old";
    case proto.ExpiryGap.NEW_GENERATION:
      return "new-generation";
    case proto.ExpiryGap.TENANTS_CHANGED:
      return "tenants-changed";
    default:
      return "unspecified";
  }
}

function fromCoverage(coverage: wire.Coverage | undefined): Tenants | undefined {
  return coverage?.everyTenant === true ? "*" : coverage?.tenantIds;
}

function fromReset(reset: wire.Reset): Reset {
  return { at: reset.at.map(fromRevision), reason: fromResetReason(reset.reason) };
}

function fromResetReason(reason: wire.ResetReason): ResetReason {
  switch (reason) {
    case proto.ResetReason.TOO_OLD:
      return "too-old";
    case proto.ResetReason.HISTORY_FORKED:
      return "history-forked";
    case proto.ResetReason.UNSPECIFIED:
    default:
      return "unspecified";
  }
}

/**
 * Decodes a log event. An unknown kind or target comes from a newer authority. It is treated as a
 * change (to all sessions, if the target is unknown), so that the cache drops every entry that it
 * could affect.
 */
function fromEvent(event: wire.RevocationEvent): RevocationEvent {
  const target = fromTarget(event);
  const isRevoked = target !== undefined && event.kind === proto.RevocationEventKind.REVOKED;
  return {
    revision: fromRevision(event.revision),
    eventId: event.eventId,
    kind: isRevoked ? "revoked" : "changed",
    trigger: fromTrigger(event.trigger),
    target: target ?? { kind: "all" },
    cutoff: fromOptionalRevision(event.cutoff),
    tenantId: event.tenantId,
    reason: fromReason(event.reason),
    initiatingEntity: fromEntity(event.initiatingEntity),
    revokedAtMs: fromTimestamp(event.revokedAt),
  };
}

function fromTarget({ target }: wire.RevocationEvent): EventTarget | undefined {
  switch (target?.$case) {
    case "session":
      return { kind: "session", sessionId: target.value.sessionId };
    case "subject":
      return { kind: "subject", subject: target.value.subject, except: target.value.except };
    case "tenant":
      return {
        kind: "tenant",
        clientId: target.value.clientId,
        createdBeforeMs: fromTimestamp(target.value.createdBefore),
      };
    case "all":
      return { kind: "all" };
    case undefined:
      return undefined;
  }
}
