import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { call, connect, type Connection } from "#server/cli/common/connection.js";
import { CommandError, EXIT } from "#server/cli/common/exit.js";
import { CreateSessionRequest, type CreateSessionResponse } from "@coatcheck/proto";

/** The tenant of seeded sessions. */
export const TENANT = "bench";

export interface SeededSession {
  readonly token: string;
  readonly sessionId: string;
  readonly subject: string;
}

/** The data of each seeded session, in protobuf's JSON format. */
export const SESSION_DATA = {
  clientId: "web",
  device: { id: "phone" },
  attributes: { locale: "en" },
};

const CONCURRENCY = 32;
/** Enough to outlast a short stall of Redis, and few enough to report a wrong address soon. */
const ATTEMPTS_MAX = 4;
const RETRY_PAUSE_MS = 1_000;

/** Makes names of subjects that have no session yet. */
export function newSubjects(count: number): string[] {
  const run = randomBytes(4).toString("hex");
  return Array.from(
    { length: count },
    (_none, index) => `${run}-${String(index).padStart(6, "0")}`,
  );
}

/** Creates sessions through an authority on loopback, each of a new subject. */
export async function seedSessions(address: string, count: number): Promise<SeededSession[]> {
  const connection = connect({ target: address });
  try {
    return await createSessions(connection, { tenantId: TENANT, subjects: newSubjects(count) });
  } finally {
    connection.close();
  }
}

/** Creates a session for each entry of `subjects`. It backs off if it is rate limited. */
export async function createSessions(
  connection: Connection,
  { tenantId, subjects }: { readonly tenantId: string; readonly subjects: readonly string[] },
): Promise<SeededSession[]> {
  const create = connection.sessions.createSession.bind(connection.sessions);
  const attributes = new Map(Object.entries(SESSION_DATA.attributes));
  const queue = subjects.values();
  const seeded: SeededSession[] = [];
  async function work(): Promise<void> {
    for (const subject of queue) {
      const request = CreateSessionRequest.create({
        ...SESSION_DATA,
        attributes,
        tenantId,
        subject,
      });
      const { token, session } = await withRetries<CreateSessionResponse>(
        async () => await call(connection, create, request),
      );
      seeded.push({ token, sessionId: session?.sessionId ?? "", subject });
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, work));
  return seeded;
}

/** Retries while the authority is unavailable. A lost response leaves an extra session to expire. */
async function withRetries<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (let attempts = 1; ; attempts += 1) {
    try {
      return await attempt();
    } catch (error) {
      const isUnavailable = error instanceof CommandError && error.exitCode === EXIT.unavailable;
      if (!isUnavailable || attempts === ATTEMPTS_MAX) throw error;
    }
    await sleep(RETRY_PAUSE_MS);
  }
}
