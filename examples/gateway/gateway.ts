// Tracks the sessions of open connections and of stored subscriptions, and drops those that end.

import {
  checkpointRevision,
  effectOnSession,
  type PresentedBinding,
  type Revision,
  type Session,
  SessionAuthorityError,
  type SessionClient,
  type WatchEvent,
} from "@coatcheck/client";
import type { WebSocket } from "ws";

import type { State } from "./state.ts";

export interface Connection {
  readonly socket: WebSocket;
  readonly token: string;
  /** The object that `validate` returned, for which `effectOnSession` is most precise. */
  readonly session: Session;
}

/** The WebSocket close codes. After TRY_AGAIN, a client should reconnect with the same token. */
const ENDED = 4401;
const TRY_AGAIN = 1013;

export class Gateway {
  readonly connections = new Set<Connection>();
  readonly #sessions: SessionClient;
  readonly #state: State;
  /** The checkpoint of the last event that was matched against the connections. */
  #seen = "";
  /** One message for each reason why a read has failed since the last sweep. */
  readonly #readFailures = new Map<string, string>();

  constructor(sessions: SessionClient, state: State) {
    this.#sessions = sessions;
    this.#state = state;
  }

  /** Registers a connection. Returns undefined, and closes it, if its token cannot be confirmed. */
  async admit(
    socket: WebSocket,
    token: string,
    binding: PresentedBinding,
  ): Promise<Connection | undefined> {
    const result = await this.#sessions.validate(token, { binding });
    if (result.kind !== "valid") {
      socket.close(result.kind === "invalid" ? ENDED : TRY_AGAIN);
      return undefined;
    }
    if (socket.readyState !== socket.OPEN) return undefined;
    const connection = { socket, token, session: result.session };
    this.connections.add(connection);
    socket.on("close", () => this.connections.delete(connection));
    // Later events will find the connection. This check covers the earlier ones.
    await this.#revalidate(connection, checkpointRevision(this.#seen, result.session.sessionId));
    return this.connections.has(connection) ? connection : undefined;
  }

  /** Applies an event, and then saves its checkpoint. Applying an event twice is harmless. */
  async handle(event: WatchEvent): Promise<void> {
    this.#seen = event.checkpoint;
    const checks: (() => Promise<void>)[] = [];
    for (const connection of this.connections) {
      const effect = effectOnSession(event, connection.session);
      if (effect.kind === "ended") this.#drop(connection, ENDED);
      if (effect.kind === "unknown") {
        checks.push(() => this.#revalidate(connection, effect.minRevision));
      }
    }
    for (const [sessionId, subscriber] of this.#state.subscribers) {
      const { kind } = effectOnSession(event, subscriber);
      if (kind === "ended") this.#state.subscribers.delete(sessionId);
      if (kind === "unknown") checks.push(() => this.#reread(sessionId));
    }
    await runAll(checks);
    this.#state.checkpoint = event.checkpoint;
    this.#state.save();
  }

  /** Checks every session. An expiry causes no event, and no events arrive during an outage. */
  async sweep(): Promise<void> {
    await runAll([
      ...[...this.connections].map((connection) => () => this.#revalidate(connection)),
      ...[...this.#state.subscribers.keys()].map((sessionId) => () => this.#reread(sessionId)),
    ]);
    this.#state.save();
    for (const message of this.#readFailures.values()) {
      process.stderr.write(`Cannot check a stored session: ${message}\n`);
    }
    this.#readFailures.clear();
  }

  async #revalidate(connection: Connection, minRevision?: Revision): Promise<void> {
    const options = { touch: false, binding: false, ...(minRevision && { minRevision }) } as const;
    const { kind } = await this.#sessions.validate(connection.token, options);
    if (kind !== "valid") this.#drop(connection, kind === "invalid" ? ENDED : TRY_AGAIN);
  }

  async #reread(sessionId: string): Promise<void> {
    try {
      if ((await this.#sessions.get(sessionId)).state === "active") return;
    } catch (error) {
      if (!(error instanceof SessionAuthorityError)) throw error;
      // No retry can succeed, so stop instead of keeping the data of revoked sessions.
      if (error.reason === "caller-not-allowed" || error.reason === "caller-unknown") throw error;
      // A failed read does not mean that the session has ended. The next sweep tries again.
      if (error.reason !== "session-not-found") {
        this.#readFailures.set(error.reason, error.message);
        return;
      }
    }
    this.#state.subscribers.delete(sessionId);
  }

  #drop(connection: Connection, code: number): void {
    this.connections.delete(connection);
    connection.socket.close(code);
  }
}

/** Runs 32 checks at a time, so that a gap does not flood the authority. */
async function runAll(checks: readonly (() => Promise<void>)[]): Promise<void> {
  for (let start = 0; start < checks.length; start += 32) {
    await Promise.all(checks.slice(start, start + 32).map((check) => check()));
  }
}
