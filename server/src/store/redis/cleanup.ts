import type { EraseResult, SweepResult } from "../commands/cleanup.ts";
import { mutate, mutateSession, unexpectedStatus } from "./connection/mutation.ts";
import type { ScriptRunner } from "./connection/script-runner.ts";

/** The number of entries that one catch-up step deletes from each audit trail. */
const AUDIT_BATCH = 100;

/** The maximum number of catch-up steps per round and partition, so that none is starved. */
const AUDIT_BATCHES_MAX = 200;

/** The most sessions that one step checks, and the most entries that it deletes per audit trail. */
interface ReapStep {
  readonly limit: number;
  readonly auditLimit: number;
  /** How long revocation events are kept. */
  readonly logRetentionMs: number;
}

/** Deletes records, audit entries and revocation events whose retention period has ended. */
export async function reapSessions(
  runner: ScriptRunner,
  partition: number,
  step: ReapStep,
): Promise<number> {
  const reply = await runner.run("reap_sessions", {
    partition,
    attempt: "clean up expired sessions",
    keys: [runner.keys.head(partition)],
    args: [
      JSON.stringify({
        limit: step.limit,
        audit_limit: step.auditLimit,
        audit_retention: runner.auditRetentionMs,
        audit_max: runner.auditLength,
        log_retention: step.logRetentionMs,
      }),
    ],
  });
  return typeof reply === "number" ? reply : 0;
}

/**
 * Deletes the overdue audit entries that a reaper round has left in a partition. Entries become
 * due as fast as they were written, which can be faster than the pace of the rounds.
 */
export async function catchUpOnAudit(
  runner: ScriptRunner,
  partition: number,
  logRetentionMs: number,
): Promise<void> {
  const step = { logRetentionMs, limit: 0, auditLimit: AUDIT_BATCH };
  for (let steps = 0; steps < AUDIT_BATCHES_MAX; steps += 1) {
    if ((await reapSessions(runner, partition, step)) < AUDIT_BATCH) return;
  }
}

/** Runs one step of the sweep that marks the sessions covered by a cutoff as revoked. */
export async function sweepSessions(
  runner: ScriptRunner,
  partition: number,
  pauseMs: number,
): Promise<SweepResult> {
  const reply = await mutate(runner, {
    script: "settle_sessions",
    attempt: "sweep revoked sessions",
    partition,
    keys: [],
    command: { pause: Math.ceil(pauseMs) },
  });
  return {
    swept: reply.number(0),
    nextInMs: reply.text(1) === "" ? undefined : reply.number(1),
  };
}

/** Deletes an ended session's record, and its copy in the archive's queue. */
export async function eraseSession(runner: ScriptRunner, sessionId: string): Promise<EraseResult> {
  const reply = await mutateSession(runner, sessionId, {
    script: "erase_session",
    attempt: "erase a session",
    command: {},
  });
  const status = reply.text(0);
  if (status === "ERASED") return "erased";
  if (status === "ABSENT") return "absent";
  if (status === "NOT_ENDED") return "not-ended";
  throw unexpectedStatus("erase_session", status);
}
