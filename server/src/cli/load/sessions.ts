import { randomBytes } from "node:crypto";

import { RevocationReason, type RevokeSessionRequest } from "@coatcheck/proto";

import { sleep } from "../../base/clock.ts";
import { call, type Connection } from "../common/connection.ts";
import { CommandError, EXIT } from "../common/exit.ts";
import { type SeededSession, SESSION_DATA } from "./workloads.ts";

/** The authority and the tenant that hold the test sessions. */
export interface TestTenant {
  readonly connection: Connection;
  readonly tenantId: string;
}

/** Observes and stops work on many subjects. */
export interface Supervision {
  readonly stop?: AbortSignal;
  /** Called before the first request for a subject, with its position from 1. */
  readonly onSubject?: (subject: string, position: number, total: number) => void;
}

const CONCURRENCY = 32;
/** Keeps the total weight of the concurrent lists within a caller's default limit. */
const PAGE_SIZE = 8;
/** Enough to outlast a short stall of Redis, and few enough to report a wrong address soon. */
const ATTEMPTS_MAX = 4;
const RETRY_PAUSE_MS = 1_000;

/** Makes names of subjects that have no session yet. */
export function newSubjects(count: number, prefix = ""): string[] {
  const start = prefix + randomBytes(4).toString("hex");
  return Array.from({ length: count }, (_, index) => `${start}-${String(index).padStart(6, "0")}`);
}

/** Creates a session for each entry of `subjects`. It backs off if it is rate limited. */
export async function createSessions(
  { connection, tenantId, policy = "" }: TestTenant & { readonly policy?: string | undefined },
  subjects: readonly string[],
  supervision: Supervision = {},
): Promise<SeededSession[]> {
  const attributes = new Map(Object.entries(SESSION_DATA.attributes));
  const seeded: SeededSession[] = [];
  await forEachSubject(subjects, supervision, async (subject) => {
    const request = { ...SESSION_DATA, attributes, tenantId, subject, policy };
    const { token, session } = await withRetries(() => call(connection, "createSession", request));
    seeded.push({ token, sessionId: session?.sessionId ?? "", subject });
  });
  return seeded;
}

/**
 * Revokes the subjects' sessions, and returns their number. Listing them finds those that ghz
 * created or whose response was lost. Revoking by subject instead would displace real cutoffs from
 * the clients' caches, and is rate limited for subjects without sessions.
 */
export async function revokeSessions(
  tenant: TestTenant,
  subjects: readonly string[],
  supervision: Supervision,
): Promise<number> {
  const { connection, tenantId } = tenant;
  let revoked = 0;
  await forEachSubject(subjects, supervision, async (subject) => {
    const ids: string[] = [];
    let pageToken = "";
    do {
      const page = await withRetries(() =>
        call(connection, "listSessions", { tenantId, subject, pageSize: PAGE_SIZE, pageToken }),
      );
      ids.push(...page.sessions.map(({ sessionId }) => sessionId));
      pageToken = page.nextPageToken;
    } while (pageToken !== "");
    for (const value of ids) await revoke(tenant, { $case: "sessionId", value });
    revoked += ids.length;
  });
  return revoked;
}

/** Throws if the caller could not clean up. A malformed token revokes nothing. */
export async function checkRightToRevoke(tenant: TestTenant): Promise<void> {
  await revoke(tenant, { $case: "token", value: "load-test" });
}

async function revoke(
  { connection, tenantId }: TestTenant,
  target: RevokeSessionRequest["target"],
): Promise<void> {
  const request = {
    tenantId,
    target,
    reason: RevocationReason.ADMIN,
    reasonAdmin: "End of a load test",
  };
  await withRetries(() => call(connection, "revokeSession", request));
}

/** After a failure or a stop, it waits for the steps in flight, so that none outlives a cleanup. */
async function forEachSubject(
  subjects: readonly string[],
  { stop, onSubject }: Supervision,
  step: (subject: string) => Promise<void>,
): Promise<void> {
  const queue = subjects.entries();
  const failures: unknown[] = [];
  async function work(): Promise<void> {
    for (const [index, subject] of queue) {
      if (failures.length > 0 || stop?.aborted === true) return;
      onSubject?.(subject, index + 1, subjects.length);
      await step(subject).catch((error: unknown) => failures.push(error));
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  stop?.throwIfAborted();
  if (failures.length > 0) throw failures[0];
}

/** Retries while the authority is unavailable, overloaded or limits the caller's rate. */
export async function withRetries<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await attempt();
    } catch (error) {
      const isTransient =
        error instanceof CommandError &&
        (error.exitCode === EXIT.unavailable || error.message.startsWith("RESOURCE_EXHAUSTED"));
      if (!isTransient || attempts === ATTEMPTS_MAX) throw error;
    }
    await sleep(RETRY_PAUSE_MS);
  }
}
