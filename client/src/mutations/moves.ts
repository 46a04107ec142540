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

/** Repeats `RegisterMigration` in the background. Its timer does not keep the process alive. */
export class MigrationRegistration {
  readonly #transport: Transport;
  readonly #clock: Clock;
  readonly #options: ResolvedOptions;
  #state: "new" | "running" | "closed" = "new";
  #timer: Timer | undefined;

  constructor(transport: Transport, clock: Clock, options: ResolvedOptions) {
    this.#transport = transport;
    this.#clock = clock;
    this.#options = options;
  }

  start(onFailure: (error: SessionAuthorityError) => void): void {
    if (this.#state !== "new") return;
    this.#state = "running";
    void this.#register(onFailure, RETRY_MS);
  }

  close(): void {
    this.#state = "closed";
    this.#timer?.cancel();
  }

  async #register(
    onFailure: (error: SessionAuthorityError) => void,
    retryMs: number,
  ): Promise<void> {
    const { tenantIds, deadlineMs, randomness } = this.#options;
    const failure = await this.#transport
      .registerMigration({ tenantIds }, { deadlineMs })
      .then(() => undefined, toSessionAuthorityError);
    if (this.#state === "closed") return;
    if (failure) onFailure(failure);
    const isOutage = failure?.reason === "unreachable" || failure?.reason === "timeout";
    // An outage of the authority keeps the retries fast, because it may come back with an empty store.
    const nextRetryMs = Math.min(retryMs * 2, isOutage ? 4 * RETRY_MS : RENEWAL_MS);
    const delayMs = (failure ? retryMs : RENEWAL_MS) * (0.5 + randomness.fraction() / 2);
    this.#timer = this.#clock.setTimer(delayMs, () => {
      void this.#register(onFailure, failure ? nextRetryMs : RETRY_MS);
    });
  }
}
