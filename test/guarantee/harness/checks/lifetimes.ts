import { compareRevisions } from "#client/base/revision.ts";
import type { Revision } from "@coatcheck/client";

import type { EventReceived, HistoryRecord, CallReturned, CallSent, TokenRef } from "../history.ts";

/** Each instance estimates the store's clock from its responses, so their estimates differ. */
const CLOCK_ESTIMATE_ERROR_MS = 500;

interface SessionLifetime {
  readonly sessionId: string;
  readonly subject: string;
  readonly deviceId: string;
  /** When the create call was sent. */
  readonly begunMs: number;
  /** When the create call returned. */
  readonly createdMs: number;
  readonly issued: Revision | undefined;
  readonly lifeMs: number | null;
  readonly tokens: TokenLifetime[];
  endedMs: number;
  /** When the revocation is effective everywhere, according to its response; else Infinity. */
  barrierMs: number;
  /** True if a response confirmed that every Redis replica has the revocation. */
  isReplicated: boolean;
}

interface TokenLifetime {
  readonly session: SessionLifetime;
  /** When the call that issued the token returned. */
  readonly sinceMs: number;
  /** The interval in which a delegation token expires. It is undefined for a session token. */
  readonly expiry: { readonly earliestMs: number; readonly latestMs: number } | undefined;
  endedMs: number;
}

interface AppliedCall {
  readonly sent: CallSent;
  readonly returned: CallReturned;
}

/**
 * Computes when each token was certainly invalid: when the invalidating call returned, or when a
 * service received its event. A call with an unknown outcome therefore counts from its event.
 */
export class Lifetimes {
  readonly #sent = new Map<string, CallSent>();
  readonly #sessions = new Map<string, SessionLifetime>();
  readonly #tokens = new Map<string, TokenLifetime>();

  /** `history` must be in chronological order. */
  constructor(history: readonly HistoryRecord[]) {
    for (const record of history) {
      if (record.kind === "sent") this.#sent.set(record.call, record);
      if (record.kind === "returned" && record.outcome === "done") this.#onDone(record);
      if (record.kind === "heard" && record.event === "revoked") this.#onEvent(record);
    }
  }

  get ends(): readonly number[] {
    return [...this.#tokens.keys()].map((ticket) => this.endOf(ticket)).filter(Number.isFinite);
  }

  /** When a token was invalidated; Infinity if it never was. */
  endOf(ticket: string): number {
    const token = this.#tokens.get(ticket);
    return token === undefined ? Infinity : Math.min(token.endedMs, token.session.endedMs);
  }

  /** When the token or its session has expired; Infinity if neither does. */
  deadlineOf(ticket: string): number {
    const session = this.sessionOf(ticket);
    const sessionMs = (session?.createdMs ?? 0) + (session?.lifeMs ?? Infinity);
    return Math.min(sessionMs, this.delegationExpiryOf(ticket)?.latestMs ?? Infinity);
  }

  delegationExpiryOf(ticket: string): TokenLifetime["expiry"] {
    return this.#tokens.get(ticket)?.expiry;
  }

  barrierOf(ticket: string): number {
    return this.sessionOf(ticket)?.barrierMs ?? Infinity;
  }

  isReplicated(ticket: string): boolean {
    return this.sessionOf(ticket)?.isReplicated ?? false;
  }

  sessionOf(ticket: string): Readonly<SessionLifetime> | undefined {
    return this.#tokens.get(ticket)?.session;
  }

  #onDone(returned: CallReturned): void {
    const sent = this.#sent.get(returned.call);
    if (sent === undefined) return;
    const done = { sent, returned };
    if (returned.ticket !== undefined) this.#issue(returned.ticket, done);
    const { operation } = sent;
    if (operation === "log-in") this.#endBeforeLogin(done);
    if (operation === "revoke" || operation === "revoke-everywhere") {
      applyRevocation(returned, this.#sessions.get(sent.ticket?.sessionId ?? ""));
    }
    if (operation === "revoke-subject") this.#endSubject(done);
  }

  #issue(ticket: TokenRef, { sent, returned: { atMs } }: AppliedCall): void {
    const session: SessionLifetime = this.#sessions.get(ticket.sessionId) ?? {
      ...ticket,
      begunMs: sent.atMs,
      createdMs: atMs,
      tokens: [],
      endedMs: Infinity,
      barrierMs: Infinity,
      isReplicated: false,
    };
    const { delegatedForMs, delegatedAtLeastMs } = ticket;
    const expiry =
      delegatedForMs === undefined
        ? undefined
        : {
            // A reused token has spent up to half of its lifetime (P-153).
            earliestMs:
              sent.atMs + (delegatedAtLeastMs ?? delegatedForMs / 2) - CLOCK_ESTIMATE_ERROR_MS,
            latestMs: atMs + delegatedForMs + CLOCK_ESTIMATE_ERROR_MS,
          };
    const token = { session, sinceMs: atMs, expiry, endedMs: Infinity };
    session.tokens.push(token);
    this.#sessions.set(ticket.sessionId, session);
    this.#tokens.set(ticket.id, token);
  }

  /**
   * A login invalidates all earlier tokens of the session, even those in their grace period. Tokens
   * issued during the login are skipped, because the order is unknown.
   */
  #endBeforeLogin({ sent, returned: { atMs, ticket } }: AppliedCall): void {
    const session = this.#sessions.get(sent.ticket?.sessionId ?? "");
    if (session === undefined) return;
    // A login replaces an anonymous session with a new one.
    if (ticket?.sessionId !== session.sessionId) end(session, atMs);
    for (const token of session.tokens) if (token.sinceMs < sent.atMs) end(token, atMs);
  }

  #onEvent({ sessionId, subject, except = [], cutoff, atMs }: EventReceived): void {
    if (sessionId !== undefined) end(this.#sessions.get(sessionId), atMs);
    if (cutoff === undefined) return;
    for (const [id, session] of this.#sessions) {
      if (session.subject !== subject || except.includes(id) || session.issued === undefined)
        continue;
      if (compareRevisions(session.issued, cutoff) < 0) end(session, atMs);
    }
  }

  /** Skips sessions created during the call, which it may or may not have revoked. */
  #endSubject({ sent, returned }: AppliedCall): void {
    for (const session of this.#sessions.values()) {
      if (isCovered(session, sent) && session.createdMs < sent.atMs)
        applyRevocation(returned, session);
    }
  }
}

/** True if a subject revocation applies to the session. */
export function isCovered(
  { sessionId, subject, deviceId }: Pick<TokenRef, "sessionId" | "subject" | "deviceId">,
  sent: CallSent,
): boolean {
  const isOfDevice = sent.deviceId === undefined || sent.deviceId === deviceId;
  return sent.subject === subject && sent.exceptSessionId !== sessionId && isOfDevice;
}

function end(life: { endedMs: number } | undefined, atMs: number): void {
  if (life !== undefined) life.endedMs = Math.min(life.endedMs, atMs);
}

/** Records an acknowledged revocation and how far it had propagated. */
function applyRevocation(
  { atMs, achieved = "committed", effectiveWithinMs }: CallReturned,
  session: SessionLifetime | undefined,
): void {
  if (session === undefined) return;
  end(session, atMs);
  session.isReplicated ||= achieved !== "committed";
  session.barrierMs = Math.min(session.barrierMs, atMs + (effectiveWithinMs ?? Infinity));
}
