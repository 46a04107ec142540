import { compareRevisions } from "#client/base/revision.js";
import type { Revision } from "@coatcheck/client";

import type { Heard, Recorded, Returned, Sent, Ticket } from "../history.js";

/** A session of the history. */
interface SessionLife {
  readonly sessionId: string;
  readonly subject: string;
  readonly deviceId: string;
  /** The instant at which its creation was sent. */
  readonly begunMs: number;
  /** The instant at which its creation was answered. */
  readonly createdMs: number;
  readonly issued: Revision | undefined;
  readonly lifeMs: number | null;
  readonly tokens: TokenLife[];
  endedMs: number;
  /** The instant after which nobody may accept it, as an answer said; Infinity if none did. */
  barrierMs: number;
  /** True if an answer said that every replica of Redis has its end. */
  isReplicated: boolean;
}

/** A token of the history. */
interface TokenLife {
  readonly session: SessionLife;
  /** The instant at which it was known. */
  readonly sinceMs: number;
  endedMs: number;
}

/** A call that was sent and applied. */
interface Done {
  readonly sent: Sent;
  readonly returned: Returned;
}

/**
 * The instants at which tokens had ended for certain: a call that ended it was answered, or somebody heard of the
 * event. So a call whose own outcome is unknown counts from the event that it left.
 */
export class Lives {
  readonly #sent = new Map<string, Sent>();
  readonly #sessions = new Map<string, SessionLife>();
  readonly #tokens = new Map<string, TokenLife>();

  /** Reads a history whose records are in the order of their instants. */
  constructor(history: readonly Recorded[]) {
    for (const record of history) {
      if (record.kind === "sent") this.#sent.set(record.call, record);
      if (record.kind === "returned" && record.outcome === "done") this.#onDone(record);
      if (record.kind === "heard" && record.event === "revoked") this.#onHeard(record);
    }
  }

  /** The instants at which tokens had ended, of those that have. */
  get ends(): readonly number[] {
    return [...this.#tokens.keys()].map((ticket) => this.endOf(ticket)).filter(Number.isFinite);
  }

  /** The instant at which a token had ended; Infinity if nothing ended it. */
  endOf(ticket: string): number {
    const token = this.#tokens.get(ticket);
    return token === undefined ? Infinity : Math.min(token.endedMs, token.session.endedMs);
  }

  /** The instant at which a session ends by itself; Infinity if that is far away. */
  deadlineOf(ticket: string): number {
    const session = this.sessionOf(ticket);
    return session === undefined || session.lifeMs === null
      ? Infinity
      : session.createdMs + session.lifeMs;
  }

  /** The instant after which an answer had said that nobody accepts a token any more. */
  barrierOf(ticket: string): number {
    return this.sessionOf(ticket)?.barrierMs ?? Infinity;
  }

  /** True if every replica of Redis was said to have the end of a token's session. */
  isReplicated(ticket: string): boolean {
    return this.sessionOf(ticket)?.isReplicated ?? false;
  }

  sessionOf(ticket: string): Readonly<SessionLife> | undefined {
    return this.#tokens.get(ticket)?.session;
  }

  #onDone(returned: Returned): void {
    const sent = this.#sent.get(returned.call);
    if (sent === undefined) return;
    const done = { sent, returned };
    if (returned.ticket !== undefined) this.#issue(returned.ticket, done);
    const { operation } = sent;
    if (operation === "log-in") this.#endBeforeLogin(done);
    if (operation === "revoke" || operation === "revoke-everywhere") {
      endBy(returned, this.#sessions.get(sent.ticket?.sessionId ?? ""));
    }
    if (operation === "revoke-subject") this.#endSubject(done);
  }

  #issue(ticket: Ticket, { sent, returned: { atMs } }: Done): void {
    const session: SessionLife = this.#sessions.get(ticket.sessionId) ?? {
      ...ticket,
      begunMs: sent.atMs,
      createdMs: atMs,
      tokens: [],
      endedMs: Infinity,
      barrierMs: Infinity,
      isReplicated: false,
    };
    const token = { session, sinceMs: atMs, endedMs: Infinity };
    session.tokens.push(token);
    this.#sessions.set(ticket.sessionId, session);
    this.#tokens.set(ticket.id, token);
  }

  /**
   * A login ends every token of the session from before, those in their grace too. Of one that was
   * handed out while the login was under way nobody knows which came first.
   */
  #endBeforeLogin({ sent, returned: { atMs, ticket } }: Done): void {
    const session = this.#sessions.get(sent.ticket?.sessionId ?? "");
    if (session === undefined) return;
    // It leaves an anonymous session for one that is the subject's.
    if (ticket?.sessionId !== session.sessionId) end(session, atMs);
    for (const token of session.tokens) if (token.sinceMs < sent.atMs) end(token, atMs);
  }

  #onHeard({ sessionId, subject, except = [], cutoff, atMs }: Heard): void {
    if (sessionId !== undefined) end(this.#sessions.get(sessionId), atMs);
    if (cutoff === undefined) return;
    for (const [id, session] of this.#sessions) {
      if (session.subject !== subject || except.includes(id) || session.issued === undefined)
        continue;
      if (compareRevisions(session.issued, cutoff) < 0) end(session, atMs);
    }
  }

  /** A session that was created while the call was under way may or may not be among them. */
  #endSubject({ sent, returned }: Done): void {
    for (const session of this.#sessions.values()) {
      if (isCovered(session, sent) && session.createdMs < sent.atMs) endBy(returned, session);
    }
  }
}

/** True if a revocation of a subject's sessions is one of this session too. */
export function isCovered(
  { sessionId, subject, deviceId }: Pick<Ticket, "sessionId" | "subject" | "deviceId">,
  sent: Sent,
): boolean {
  const isOfDevice = sent.deviceId === undefined || sent.deviceId === deviceId;
  return sent.subject === subject && sent.exceptSessionId !== sessionId && isOfDevice;
}

function end(life: { endedMs: number } | undefined, atMs: number): void {
  if (life !== undefined) life.endedMs = Math.min(life.endedMs, atMs);
}

/** Ends a session by a revocation that was answered, which said how far it had got. */
function endBy(
  { atMs, achieved = "committed", effectiveWithinMs }: Returned,
  session: SessionLife | undefined,
): void {
  if (session === undefined) return;
  end(session, atMs);
  session.isReplicated ||= achieved !== "committed";
  session.barrierMs = Math.min(session.barrierMs, atMs + (effectiveWithinMs ?? Infinity));
}
