import type { RevocationEvent } from "#client/base/event.ts";
import { ageMs, type Instant } from "#client/base/instant.ts";
import type { Revision } from "#client/base/revision.ts";
import type { SessionEnd } from "#client/base/session.ts";
import type { LogChanges } from "#client/cache/log-follower.ts";
import type { PartitionState } from "#client/cache/partition-state.ts";
import type { ValidationCache } from "#client/cache/validation-cache.ts";
import type { ResponseVerdict } from "#client/cache/verdict.ts";
import { partitionFreshness } from "#client/sync/cache-synchronizer.ts";
import type { ConditionVerdict } from "#client/validation/conditions.ts";

import type { SessionTable } from "./client-messages.ts";
import { byPartition, showPosition, showTime } from "./notation.ts";

export function showChanges(
  { events, resets }: LogChanges,
  sessions: SessionTable,
): readonly string[] {
  const lines = [
    ...events.map((event) => showEvent(event, sessions)),
    ...byPartition(resets.map(({ partition, cause }) => [partition, `reset: ${cause}`])),
  ];
  return lines.length === 0 ? ["nothing new"] : lines;
}

function showEvent(event: RevocationEvent, sessions: SessionTable): string {
  const what = event.kind === "revoked" ? "ended" : "changed";
  const { target } = event;
  switch (target.kind) {
    case "session":
      return `${sessions.nameOf(target.sessionId)} has ${what}`;
    case "subject":
      return `${target.subject}'s sessions have ${what}`;
    case "tenant":
      return target.clientId === ""
        ? `${event.tenantId}'s sessions have ${what}`
        : `${event.tenantId}'s sessions of ${target.clientId} have ${what}`;
    case "all":
      return `all sessions have ${what}`;
  }
}

export function showRejection(outcome: string, ended: SessionEnd | undefined): string {
  return ended === undefined || ended.reason === "unspecified"
    ? `no: ${outcome}`
    : `no: ${outcome} (${ended.reason})`;
}

export function showHit(responseAgeMs: number, verdict: ConditionVerdict): string {
  if (verdict.kind === "refused") return showRejection(verdict.outcome, undefined);
  const warnings = verdict.bindingWarnings.map((field) => `; ${field} differs`).join("");
  return `valid, ${showTime(responseAgeMs)} old${warnings}`;
}

/** Formats the verdict on a response, and whether the response was cached. */
export function showVerdict(verdict: ResponseVerdict, refusal: string | undefined): string {
  switch (verdict.kind) {
    case "accept":
      return `valid, ${showTime(verdict.ageMs)} old; ${refusal === undefined ? "kept" : `not kept: ${refusal}`}`;
    case "deny":
      return showRejection(verdict.outcome, verdict.ended);
    case "discard":
      return `discarded: ${verdict.cause}`;
  }
}

/** Formats the cache's state, with one line for consecutive partitions in the same state. */
export function showState(
  cache: ValidationCache,
  sessions: SessionTable,
  now: Instant,
): readonly string[] {
  const lines = byPartition(
    cache.partitions.flatMap((state, partition) => {
      return state.appliedRevision === undefined
        ? []
        : [[partition, showOne(state, state.appliedRevision, now)]];
    }),
  );
  const cached = [...cache.entries()].map(({ snapshot }) =>
    sessions.nameOf(snapshot.session.sessionId),
  );
  return [
    ...(lines.length === 0 ? ["cold"] : lines),
    ...(cached.length === 0 ? [] : [`keeps ${cached.join(", ")}`]),
    ...(cache.tombstoneCount === 0 ? [] : [`tombstones: ${cache.tombstoneCount}`]),
  ];
}

function showOne(state: PartitionState, applied: Revision, now: Instant): string {
  const { minCacheableRevision: floor } = state;
  const below = floor === undefined ? "" : `, floor ${showPosition(floor)}`;
  return `${partitionFreshness(state, now)}, ${showLease(state, now)}; applied ${showPosition(applied)}${below}`;
}

function showLease({ lease }: PartitionState, now: Instant): string {
  if (lease === undefined) return "no lease";
  const age = ageMs(lease.sentAt, now);
  return Number.isFinite(age) ? `lease ${showTime(age)} old` : "lease void";
}
