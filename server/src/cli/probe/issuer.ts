import { createSessionClient, SessionAuthorityError, type SessionClient } from "@coatcheck/client";

import { machineNowMs } from "../../base/clock.ts";
import { RENEWAL_LOGGER } from "../../configuration/renewal.ts";
import { PARTITION_COUNT, subjectPartition } from "../../session/partition.ts";
import type { StepFailure } from "./instance-process.ts";
import type { ServiceOptions } from "./messages.ts";
import { type RevocationTimes, roundRobin } from "./round.ts";

export interface IssuerOptions {
  /** The client options for each target. Rounds use the targets in rotation. */
  readonly services: readonly ServiceOptions[];
  /** The prefix of the test sessions' subjects. */
  readonly subject: string;
  readonly policy: string;
}

interface IssuedSession {
  readonly token: string;
  readonly revoke: () => Promise<RevocationTimes | StepFailure>;
}

/**
 * The deadline of create and revoke calls, in ms. It is long, so that a slow authority does not
 * count as unreachable.
 */
export const PROBE_DEADLINE_MS = 5_000;

/**
 * Creates and revokes the probe's sessions, including those whose create response was lost. It
 * never validates them. The subjects rotate through all partitions, so that every partition is
 * measured.
 */
export class Issuer {
  readonly #clients: readonly SessionClient[];
  readonly #subjects: readonly string[];
  readonly #policy: string;
  /** The subjects that may still have an active session because a call failed. */
  readonly #leftoverSubjects = new Set<string>();

  constructor({ services, subject, policy }: IssuerOptions) {
    this.#clients = services.map((service) =>
      createSessionClient({ ...service, deadlineMs: PROBE_DEADLINE_MS, logger: RENEWAL_LOGGER }),
    );
    this.#subjects = subjectPerPartition(roundRobin(services, 0).tenantId, subject);
    this.#policy = policy;
  }

  async create(round: number): Promise<IssuedSession | StepFailure> {
    const client = roundRobin(this.#clients, round);
    const subject = roundRobin(this.#subjects, round);
    await this.#revokeLeftovers(client);
    const created = await this.#call(subject, "create a session", async () => {
      return await client.create({ subject, policy: this.#policy });
    });
    if ("why" in created) return created;
    const { sessionId } = created.session;
    return {
      token: created.token.reveal(),
      revoke: async () => {
        const sentAtMs = machineNowMs();
        const revoked = await this.#call(subject, "revoke the session", async () => {
          return await client.revoke({ sessionId });
        });
        const respondedAtMs = machineNowMs();
        if ("why" in revoked) return revoked;
        if (revoked.alreadyRevoked)
          return { why: "another caller had already revoked the test session" };
        return { sentAtMs, respondedAtMs };
      },
    };
  }

  async close(): Promise<void> {
    await this.#revokeLeftovers(roundRobin(this.#clients, 0));
    await Promise.all(this.#clients.map((client) => client.close()));
  }

  /**
   * Revokes leftover sessions by subject, because their ids are unknown if a create response was
   * lost.
   */
  async #revokeLeftovers(client: SessionClient): Promise<void> {
    const subjects = [...this.#leftoverSubjects];
    this.#leftoverSubjects.clear();
    await Promise.all(
      subjects.map((subject) =>
        this.#call(subject, "revoke leftover test sessions", () => client.revokeSubject(subject)),
      ),
    );
  }

  async #call<Reply>(
    subject: string,
    action: string,
    call: () => Promise<Reply>,
  ): Promise<Reply | StepFailure> {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof SessionAuthorityError)) throw error;
      this.#leftoverSubjects.add(subject);
      const { connectionFailure: failure, reason, message } = error;
      // The code alone would not say that the certificate has expired.
      const detail = failure === "client-certificate-refused" ? ` (${message})` : "";
      return { why: `cannot ${action}: ${failure ?? reason}${detail}` };
    }
  }
}

export function subjectPerPartition(tenantId: string, prefix: string): readonly string[] {
  const subjects = new Map<number, string>();
  for (let suffix = 0; subjects.size < PARTITION_COUNT; suffix += 1) {
    const subject = `${prefix}-${suffix}`;
    subjects.set(subjectPartition(tenantId, subject), subject);
  }
  return [...subjects.values()];
}
