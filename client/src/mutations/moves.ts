import type { Clock, Timer } from "../base/clock.ts";
import { type SessionAuthorityError, toSessionAuthorityError } from "../base/errors.ts";
import { argumentError } from "../base/invalid-argument.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import type { ImportReply, MoveCall, Transport } from "../transport/transport.ts";
import type { ImportOptions } from "./mutation-options.ts";

export type { MoveRefusal } from "../transport/transport.ts";

/** The calls with which an adapter moves sessions out of an old store (P-172). */
export interface Moves {
  /** Keeps the client's tenants registered as moving, until the client is closed. */
  register(onFailure: (error: SessionAuthorityError) => void): void;
  /** Imports a session, unless a revocation or subject update since the registration covers it. */
  move(foreignId: string, options: ImportOptions, move: MoveCall): Promise<ImportReply>;
}

/** The key of a client's `Moves`, in the client and in its status. */
export const MOVES = Symbol("moves");

interface HasMoves {
  readonly [MOVES]?: Moves;
}

/** An application's wrapper hides its client, but passes its status on. */
export function movesOf(client: object): Moves {
  const known = client as HasMoves & { status?(): HasMoves };
  const moves = known[MOVES] ?? known.status?.()[MOVES];
  if (moves !== undefined) return moves;
  throw argumentError(
    "sessions",
    "Invalid sessions: an old store needs a client from createSessionClient(), or a wrapper that passes on its status()",
  );
}

/** A registration lasts for weeks. It is repeated this often in case the store has lost it, in ms. */
const RENEWAL_MS = 30_000;

/** The first delay after a failure, in ms. Revocations are not marked until a call succeeds. */
const RETRY_MS = 250;

/** The longest delay while the authority is unreachable, because it may return with an empty store. */
const OUTAGE_RETRY_MAX_MS = 1_000;

/** Repeats `RegisterMigration` in the background. Its timer does not keep the process alive. */
export class MigrationRegistration {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #options: ResolvedOptions;
  /** Set by `start`. */
  #onFailure: ((error: SessionAuthorityError) => void) | undefined;
  #isClosed = false;
  /** The number of failures since the last success. */
  #failures = 0;
  #timer: Timer | undefined;

  constructor(transport: Transport, clock: Clock, options: ResolvedOptions) {
    this.#transport = transport;
    this.#clock = clock;
    this.#options = options;
  }

  start(onFailure: (error: SessionAuthorityError) => void): void {
    if (this.#onFailure !== undefined || this.#isClosed) return;
    this.#onFailure = onFailure;
    this.#register();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  readonly #register = (): void => {
    const { tenantIds, deadlineMs } = this.#options;
    this.#transport
      .registerMigration({ tenantIds }, { deadlineMs })
      .then(() => undefined, toSessionAuthorityError)
      .then(this.#onResult)
      // Only the application's logger can throw.
      .catch(() => undefined);
  };

  readonly #onResult = (failure: SessionAuthorityError | undefined): void => {
    if (this.#isClosed) return;
    const isOutage = failure?.reason === "unreachable" || failure?.reason === "timeout";
    const maxMs = isOutage ? OUTAGE_RETRY_MAX_MS : RENEWAL_MS;
    const delayMs = failure ? Math.min(RETRY_MS * 2 ** this.#failures, maxMs) : RENEWAL_MS;
    this.#failures = failure ? this.#failures + 1 : 0;
    const jitter = 1 - this.#options.randomness.fraction() / 2;
    this.#timer = this.#clock.setTimer(delayMs * jitter, this.#register);
    if (failure) this.#onFailure?.(failure);
  };
}
