import { BoundedMap } from "../base/bounded-map.ts";
import type { Clock } from "../base/clock.ts";
import { ageMs, instantOf } from "../base/instant.ts";
import { type SingleFlight, waitUnlessAborted } from "./single-flight.ts";
import { keyOf, type ValidationInput } from "./validation-input.ts";
import type { ValidationResult } from "./validation.ts";

/** How many rereads of one session may be in vain before the rate limit applies. */
const WASTED_BURST = 3;
/** After that, the time between two rereads of the session, in ms. */
const WASTED_EVERY_MS = 1_000;
/** The number of sessions whose wasted rereads are remembered. */
const SESSIONS_MAX = 10_000;

interface RereaderContext {
  readonly clock: Clock;
  readonly flights: SingleFlight;
  /** Returns the staleness bound, in ms. */
  readonly boundMs: () => number;
  /** Validates from the cache only; undefined on a cache miss. */
  readonly fromCache: (input: ValidationInput) => ValidationResult | undefined;
  /** Validates as if there were no hint. */
  readonly validate: (input: ValidationInput) => ValidationResult | Promise<ValidationResult>;
}

/**
 * Handles `versionHint`: asks the authority once more if a result is older than the hint.
 *
 * The hint is untrusted. Only rereads that fail to reach the hinted version count against the rate
 * limit, so a session may be written and read at any rate.
 */
export class VersionHintValidator {
  readonly #context: RereaderContext;
  /** For each session, the time at which its whole burst is available again. */
  readonly #refilledAtMs = new BoundedMap<string, number>(SESSIONS_MAX, () => undefined);

  constructor(context: RereaderContext) {
    this.#context = context;
  }

  async validate(input: ValidationInput): Promise<ValidationResult> {
    const { clock, flights, boundMs, fromCache, validate } = this.#context;
    const calledAt = instantOf(clock);
    // A request that was sent before this call may also have been sent before the write.
    const earlierFlight = flights.find(keyOf(input), () => true);
    const mayHaveJoined = earlierFlight?.sendState.request !== undefined;
    const first = await validate(input);
    const { validation } = first;
    if (validation.kind !== "valid" || !isOlder(first, input)) return first;
    if (validation.source === "authority" && !mayHaveJoined) return first;
    if (this.#debtMs(input) > (WASTED_BURST - 1) * WASTED_EVERY_MS) return first;

    // Give up while the first result is still usable, so that a hint cannot cause a failure.
    const { holdsForMs } = validation;
    const usableMs = holdsForMs > 0 ? holdsForMs : boundMs() - validation.ageMs;
    const timeout = AbortSignal.timeout(Math.max(0, Math.floor(usableMs / 2)));
    const signal =
      input.signal instanceof AbortSignal ? AbortSignal.any([timeout, input.signal]) : timeout;
    const reread = { ...input, signal, touch: false, staleMaxMs: 0 };
    // Waiting keeps one reread in flight per token, which the callers that waited then share.
    if (mayHaveJoined) await waitUnlessAborted(earlierFlight.outcome, signal);
    const cached = mayHaveJoined ? fromCache(reread) : undefined;
    if (cached !== undefined && !isOlder(cached, input)) return cached;

    const second = signal.aborted ? undefined : await validate({ ...reread, skipsCache: true });
    const isAvailable = second !== undefined && second.validation.kind !== "unavailable";
    if (!isAvailable || isOlder(second, input)) this.#recordWasted(input);
    if (isAvailable) return second;
    const isUsable = ageMs(calledAt, instantOf(clock)) < usableMs;
    return fromCache(reread) ?? (isUsable ? first : await validate(input));
  }

  #debtMs({ sessionId }: ValidationInput): number {
    const nowMs = this.#context.clock.monotonicMs();
    return Math.max(0, (this.#refilledAtMs.get(sessionId) ?? nowMs) - nowMs);
  }

  #recordWasted(input: ValidationInput): void {
    const debtMs = Math.min(this.#debtMs(input) + WASTED_EVERY_MS, WASTED_BURST * WASTED_EVERY_MS);
    this.#refilledAtMs.set(input.sessionId, this.#context.clock.monotonicMs() + debtMs);
  }
}

function isOlder({ validation }: ValidationResult, { versionHint }: ValidationInput): boolean {
  return validation.kind === "valid" && validation.session.version < versionHint;
}
