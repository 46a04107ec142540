import type { RevocationEvent } from "#client/base/event.js";
import { ageMs, type Instant } from "#client/base/instant.js";
import type { Revision } from "#client/base/revision.js";
import type { SessionEnd } from "#client/base/session.js";
import type { Changes } from "#client/cache/log-follower.js";
import type { PartitionState } from "#client/cache/partition-state.js";
import type { ValidationCache } from "#client/cache/validation-cache.js";
import type { Verdict } from "#client/cache/verdict.js";
import { partitionFreshness } from "#client/sync/cache-synchronizer.js";
import type { ConditionVerdict } from "#client/validation/conditions.js";

import type { Cast } from "./client-messages.js";
import { byPartition, showPlace, showTime } from "./notation.js";

/** Tells the changes that a message made, a line for each. */
export function showChanges({ events, resets }: Changes, cast: Cast): readonly string[] {
  const lines = [
    ...events.map((event) => showEvent(event, cast)),
    ...byPartition(resets.map(({ partition, cause }) => [partition, `reset: ${cause}`])),
  ];
  return lines.length === 0 ? ["nothing new"] : lines;
}

function showEvent(event: RevocationEvent, cast: Cast): string {
  const what = event.kind === "revoked" ? "ended" : "changed";
  const { target } = event;
  switch (target.kind) {
    case "session":
      return `${cast.nameOf(target.sessionId)} has ${what}`;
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

/** Tells a no, with the reason of the session's end where it is known. */
export function showNo(outcome: string, ended: SessionEnd | undefined): string {
  return ended === undefined || ended.reason === "unspecified"
    ? `no: ${outcome}`
    : `no: ${outcome} (${ended.reason})`;
}

/** Tells a yes, or a no where the call's conditions are not met. */
export function showYes(ageOfAnswerMs: number, verdict: ConditionVerdict): string {
  if (verdict.kind === "refused") return showNo(verdict.outcome, undefined);
  const warnings = verdict.bindingWarnings.map((field) => `; ${field} differs`).join("");
  return `valid, ${showTime(ageOfAnswerMs)} old${warnings}`;
}

/** Tells the verdict on an answer, and whether the answer was kept. */
export function showVerdict(verdict: Verdict, refusal: string | undefined): string {
  switch (verdict.kind) {
    case "accept":
      return `valid, ${showTime(verdict.ageMs)} old; ${refusal === undefined ? "kept" : `not kept: ${refusal}`}`;
    case "deny":
      return showNo(verdict.outcome, verdict.ended);
    case "discard":
      return `discarded: ${verdict.cause}`;
  }
}

/** Tells the state of the cache, a line for each run of partitions that are alike. */
export function showState(cache: ValidationCache, cast: Cast, now: Instant): readonly string[] {
  const lines = byPartition(
    cache.partitions.flatMap((state, partition) => {
      return state.applied === undefined ? [] : [[partition, showOne(state, state.applied, now)]];
    }),
  );
  const kept = [...cache.entries()].map(({ snapshot: facts }) =>
    cast.nameOf(facts.session.sessionId),
  );
  return [
    ...(lines.length === 0 ? ["cold"] : lines),
    ...(kept.length === 0 ? [] : [`keeps ${kept.join(", ")}`]),
    ...(cache.tombstoneCount === 0 ? [] : [`tombstones: ${cache.tombstoneCount}`]),
  ];
}

function showOne(state: PartitionState, applied: Revision, now: Instant): string {
  const { floor } = state;
  const below = floor === undefined ? "" : `, floor ${showPlace(floor)}`;
  return `${partitionFreshness(state, now)}, ${showLease(state, now)}; applied ${showPlace(applied)}${below}`;
}

function showLease({ lease }: PartitionState, now: Instant): string {
  if (lease === undefined) return "no lease";
  const age = ageMs(lease.sentAt, now);
  return Number.isFinite(age) ? `lease ${showTime(age)} old` : "lease void";
}
