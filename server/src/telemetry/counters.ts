/**
 * Counts this instance's activity since it started. The counters are plain numbers, because they
 * are incremented on the hot path and read only a few times a minute.
 */
export class Counters<Outcome extends string> {
  /** Validation results by outcome, counting each item of a batch. */
  readonly outcomes = new Map<Outcome, number>();
  /** Validations that SDKs rejected from their caches and reported, by outcome. */
  readonly cacheRefusals = new Map<Outcome, number>();
  /** Sessions ended by calls to this instance, by reason. */
  readonly ended = new Map<string, number>();
  /** Results of RecoverSession, by outcome. */
  readonly recoveries = new Map<Outcome, number>();
  sessionsCreated = 0;
  /** Genuine delegation tokens that a caller outside their audience presented. */
  audienceMisses = 0;
  /** Exchanges that asked for a signed session, by result. */
  readonly signedSessions = new Map<string, number>();
  /** Events appended to the log by calls to this instance. */
  eventsAppended = 0;

  /** Counts one validation result. */
  countOutcome(outcome: Outcome): void {
    this.outcomes.set(outcome, (this.outcomes.get(outcome) ?? 0) + 1);
  }

  /** Counts validations that an SDK rejected from its cache. */
  countCacheRefusals(outcome: Outcome, refusals: number): void {
    this.cacheRefusals.set(outcome, (this.cacheRefusals.get(outcome) ?? 0) + refusals);
  }

  /** Counts one created session. */
  countCreated(): void {
    this.sessionsCreated += 1;
  }

  /** Counts the sessions that a call ended, under their revocation reason, and its log events. */
  countRevoked(reason: string, sessions: number, events = sessions): void {
    this.countEvents(events);
    if (sessions > 0) {
      this.ended.set(reason, (this.ended.get(reason) ?? 0) + sessions);
    }
  }

  /** Counts one result of RecoverSession. */
  countRecovery(outcome: Outcome): void {
    this.recoveries.set(outcome, (this.recoveries.get(outcome) ?? 0) + 1);
  }

  /** Counts events that were appended to the revocation log. */
  countEvents(events: number): void {
    this.eventsAppended += events;
  }
}
