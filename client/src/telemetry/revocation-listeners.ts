import type { Clock } from "../base/clock.ts";
import type { GapReason, RevocationEvent, RevocationGap } from "../base/event.ts";
import type { Logger } from "../base/logger.ts";
import type { Revision } from "../base/revision.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import { Listeners } from "./listeners.ts";

type ResetCause = LogChanges["resets"][number]["cause"];

const REASONS: Readonly<Record<ResetCause, GapReason>> = {
  first: "unspecified",
  gap: "unspecified",
  "new-generation": "new-generation",
  "too-old": "too-old",
  "history-forked": "history-forked",
};

const WARNING =
  "onRevoked listeners may have missed revocations. Pass onGap to onRevoked and validate " +
  "sessions again there, or use watch()";

const WARNING_INTERVAL_MS = 60_000;

/** The listeners of `onRevoked`, which receive the revocations and gaps that the cache sees. */
export class RevocationListeners {
  readonly #clock: Clock;
  readonly #logger: Logger | undefined;
  readonly #revoked: Listeners<RevocationEvent>;
  readonly #gaps: Listeners<RevocationGap>;
  /** The partitions that have had a position. Only the first position of each is not a gap. */
  readonly #started = new Set<number>();
  #warnedAtMs = -Infinity;

  constructor(clock: Clock, logger: Logger | undefined) {
    this.#clock = clock;
    this.#logger = logger;
    this.#revoked = new Listeners("onRevoked", logger);
    this.#gaps = new Listeners("onGap", logger);
  }

  /** Adds a listener and returns the function that removes it. */
  add(
    listener: (event: RevocationEvent) => unknown,
    onGap: ((gap: RevocationGap) => unknown) | undefined,
  ): () => void {
    const removers = [this.#revoked.add(listener), onGap && this.#gaps.add(onGap)];
    return () => {
      for (const remove of removers) remove?.();
    };
  }

  /**
   * Notifies the listeners. A partition without a position is starting over, and its gap is
   * reported once it has one, because events are missed until then.
   */
  onChanges({ events, resets }: LogChanges, position: () => readonly Revision[]): void {
    for (const event of events) {
      if (event.kind === "revoked") this.#revoked.notify(event);
    }
    const gaps = new Map<GapReason, Revision[]>();
    for (const { partition, cause } of resets) {
      const at = position().find((revision) => revision.partition === partition);
      if (at === undefined) continue;
      const reason = REASONS[cause];
      if (this.#started.has(partition)) gaps.set(reason, [...(gaps.get(reason) ?? []), at]);
      this.#started.add(partition);
    }
    for (const [reason, revisions] of gaps) {
      this.#warn(reason);
      this.#gaps.notify({ reason, revisions });
    }
  }

  clear(): void {
    this.#revoked.clear();
    this.#gaps.clear();
  }

  #warn(reason: GapReason): void {
    const nowMs = this.#clock.monotonicMs();
    if (this.#revoked.count === 0 || nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs = nowMs;
    if (this.#logger !== undefined) {
      this.#logger.warn(WARNING, { reason });
    } else if (this.#gaps.count < this.#revoked.count) {
      // Without a logger and a callback, nothing else would reveal the loss.
      process.emitWarning(`${WARNING} (${reason})`, { code: "COATCHECK_REVOCATION_GAP" });
    }
  }
}
