// Logins, updates and logouts in the background, and a check that Redis kept each acknowledged one.

import { setTimeout as sleep } from "node:timers/promises";

import type { SessionClient } from "@coatcheck/client";

import { eventually } from "../../../kit/time/eventually.ts";

/** The last acknowledged write of a session. */
type Write = "login" | "update" | "logout";

const WRITERS = 4;
const PAUSE_MS = 40;

export class AcknowledgedWrites {
  readonly #sessions: SessionClient;
  readonly #writes = new Map<string, Write>();
  readonly #writers: Promise<void>[];
  #isRunning = true;
  #count = 0;

  constructor(sessions: SessionClient) {
    this.#sessions = sessions;
    this.#writers = Array.from({ length: WRITERS }, () => this.#keepWriting());
  }

  /** Waits until further logins have been acknowledged. */
  async untilServed(): Promise<void> {
    const { size } = this.#writes;
    await eventually(() => this.#writes.size >= size + 3 * WRITERS);
  }

  /** Stops the writers, and returns the writes that are missing. */
  async findLost(): Promise<Write[]> {
    await this.untilServed();
    this.#isRunning = false;
    await Promise.all(this.#writers);
    const lost: Write[] = [];
    for (const [id, write] of this.#writes) {
      if (!(await eventually(async () => ({ isKept: await this.#isKept(id, write) }))).isKept) {
        lost.push(write);
      }
    }
    return lost;
  }

  async #isKept(id: string, write: Write): Promise<boolean> {
    const session = await this.#sessions.get(id).catch((error: unknown) => {
      if ((error as { reason?: string }).reason === "session-not-found") return undefined;
      throw error;
    });
    if (session === undefined) return false;
    if (write === "login") return true;
    return session.attributes.has("theme") && (write === "update" || session.state === "revoked");
  }

  async #keepWriting(): Promise<void> {
    while (this.#isRunning) {
      // Calls fail during a failover. Such a write is not acknowledged, so it may be missing.
      await this.#write((this.#count += 1)).catch(() => undefined);
      await sleep(PAUSE_MS);
    }
  }

  async #write(number: number): Promise<void> {
    const { token, session } = await this.#sessions.create({ subject: `user-${number}` });
    this.#writes.set(session.sessionId, "login");
    await this.#sessions.update(session.sessionId, { set: { theme: "dark" } });
    this.#writes.set(session.sessionId, "update");
    if (number % 2 === 0) return;
    await this.#sessions.revoke({ token });
    this.#writes.set(session.sessionId, "logout");
  }
}
