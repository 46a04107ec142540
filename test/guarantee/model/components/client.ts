import type { RevocationEvent, SyncReply, WatchMessage } from "#client/base/event.ts";
import type { Instant } from "#client/base/instant.ts";
import { compareRevisions, type Revision } from "#client/base/revision.ts";
import type { ValidationReply } from "#client/base/session.ts";
import type { SessionSnapshot } from "#client/cache/entry-table.ts";
import type { PendingSync } from "#client/cache/log-follower.ts";
import { type CacheLimits, ValidationCache } from "#client/cache/validation-cache.ts";

import { affects, endsSession } from "../../schedules/invariants.ts";
import type { AuthorityInput } from "./authority.ts";
import { fingerprintState, UNLIMITED } from "./fingerprint.ts";
import type { ModelSession } from "./sessions.ts";
import { StreamedRequests } from "./streamed-requests.ts";

/** `slot` identifies a request in flight. */
export type ClientInput =
  | { readonly kind: "tick" }
  | { readonly kind: "send-validation"; readonly slot: number; readonly session: ModelSession }
  | { readonly kind: "response"; readonly slot: number; readonly reply: ValidationReply }
  | { readonly kind: "cut" }
  | { readonly kind: "send-sync"; readonly slot: number }
  | { readonly kind: "open" }
  | { readonly kind: "synced"; readonly slot: number; readonly reply: SyncReply }
  | { readonly kind: "message"; readonly message: WatchMessage };

/** A session that the client reports as valid. */
export interface AcceptedSession {
  readonly session: ModelSession;
  /** The revision at which the authority validated it. */
  readonly asOf: Revision;
}

export interface ClientOutput {
  readonly accepted?: AcceptedSession | undefined;
  /** The session that the client refuses although the response says that it is valid. */
  readonly refused?: ModelSession | undefined;
  readonly sent?: Extract<AuthorityInput, { kind: "validate" | "sync" | "watch" }>;
}

const NO_OUTPUT: ClientOutput = {};

export interface ClientView {
  readonly hits: readonly AcceptedSession[];
  readonly refused: readonly ModelSession[];
  /** True if the cache evicted a record and raised its floor instead. */
  readonly hasEvicted: boolean;
  /** For each partition with a lease: the applied revision, and the lease's age in ticks. */
  readonly leases: readonly { readonly applied: Revision; readonly age: number }[];
  /** A violation that is visible from the client's state alone. */
  readonly violation: string | undefined;
}

interface ClientOptions {
  readonly sessions: readonly ModelSession[];
  readonly limits: CacheLimits;
  readonly tickMs: number;
  /** The fingerprint treats all greater ages as equal. */
  readonly ageMaxMs: number;
}

/** The real cache and validation stream, with their requests in flight. */
export class ClientComponent {
  readonly #options: ClientOptions;
  readonly #cache: ValidationCache;
  readonly #stream = new StreamedRequests();
  /** For each request: its session, and the client's position when it was last written. */
  readonly #validations = new Map<
    number,
    { session: ModelSession; applied: Revision | undefined }
  >();
  readonly #syncs = new Map<number, PendingSync>();
  /** The events that were applied in log order. Their sessions must never be accepted again. */
  readonly #applied: RevocationEvent[] = [];
  #ticks = 0;
  #violation: string | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#cache = new ValidationCache(options.limits);
  }

  handle(input: ClientInput): ClientOutput {
    switch (input.kind) {
      case "tick":
        this.#ticks += 1;
        return NO_OUTPUT;
      case "send-validation": {
        const { slot, session } = input;
        this.#stream.write(slot, () => this.#cache.beginValidation(session.id, this.#now()));
        const { appliedRevision: applied } = this.#cache.partitions[session.partition] ?? {};
        this.#validations.set(slot, { session, applied });
        return { sent: { kind: "validate", slot, session } };
      }
      case "cut":
        this.#stream.cut();
        return NO_OUTPUT;
      case "send-sync": {
        const { slot } = input;
        const request = this.#cache.beginSync(this.#now());
        this.#syncs.set(slot, request);
        return { sent: { kind: "sync", slot, position: request.position } };
      }
      case "open":
        return { sent: { kind: "watch", position: this.#cache.position() } };
      case "response":
        return this.#respond(input.slot, input.reply);
      case "synced": {
        const request = this.#syncs.get(input.slot);
        this.#syncs.delete(input.slot);
        if (request === undefined) throw new Error("No Sync is in flight in this slot");
        this.#applyAndRecord(input.reply.events, () => {
          this.#cache.applySync(request, input.reply, this.#now());
        });
        return NO_OUTPUT;
      }
      case "message":
        this.#applyAndRecord("events" in input.message ? input.message.events : [], () => {
          this.#cache.applyMessage(input.message, this.#now());
        });
        return NO_OUTPUT;
    }
  }

  fingerprint(): string {
    const { monotonicMs: nowMs } = this.#now();
    return fingerprintState(
      {
        cache: this.#cache,
        validations: this.#validations,
        captures: this.#stream.captures,
        syncs: this.#syncs,
        violation: this.#violation,
        // Keyed by revision, because the order of events across partitions is irrelevant.
        applied: new Map(this.#applied.map((event) => [revisionKey(event), event])),
      },
      { nowMs, ageMaxMs: this.#options.ageMaxMs },
    );
  }

  view(): ClientView {
    const now = this.#now();
    const hits: AcceptedSession[] = [];
    const refused: ModelSession[] = [];
    for (const session of this.#options.sessions) {
      const hit = this.#cache.lookup({ sessionId: session.id, digest: session.id }, now);
      if (hit.kind === "denied") refused.push(session);
      if (hit.kind !== "hit") continue;
      hits.push({ session, asOf: hit.entry.snapshot.asOf });
      this.#expectAlive(session, hit.entry.snapshot);
    }
    this.#expectSafeEntries();
    const leases = this.#cache.partitions.flatMap(({ appliedRevision: applied, lease }) =>
      applied === undefined || lease === undefined
        ? []
        : [{ applied, age: (now.monotonicMs - lease.sentAt.monotonicMs) / this.#options.tickMs }],
    );
    // Had only resets raised the floor, the lease would not cover a revision just below it.
    const hasEvicted = this.#cache.partitions.some(
      (state) =>
        state.minCacheableRevision !== undefined &&
        state.covers({
          ...state.minCacheableRevision,
          sequence: state.minCacheableRevision.sequence - 1,
        }),
    );
    return { hits, refused, hasEvicted, leases, violation: this.#violation };
  }

  #now(): Instant {
    const ms = this.#ticks * this.#options.tickMs;
    return { monotonicMs: ms, wallMs: ms };
  }

  #respond(slot: number, reply: ValidationReply): ClientOutput {
    const pending = this.#validations.get(slot);
    this.#validations.delete(slot);
    const request = this.#stream.respond(slot);
    if (pending === undefined) throw new Error("No validation is in flight in this slot");
    const { session, applied } = pending;
    if (request?.sessionId !== session.id) {
      throw new Error(`The response about ${session.name} is paired with another request`);
    }
    const now = this.#now();
    const verdict = this.#cache.checkResponse(request, reply, now);
    const cached = this.#entryOf(session);
    const refusal = this.#cache.cacheResponse(request, { digest: session.id, reply }, now);
    if (verdict.kind === "deny" && reply.outcome === "valid") return { refused: session };
    if (verdict.kind !== "accept") return NO_OUTPUT;
    const { snapshot } = verdict;
    this.#expectAlive(session, snapshot);
    if (refusal === undefined) this.#expectSafeFill(session, snapshot, cached);
    if (applied !== undefined && compareRevisions(snapshot.asOf, applied) < 0) {
      this.#violation ??= `I10: the response about ${session.name} is older than the applied revision`;
    }
    return { accepted: { session, asOf: snapshot.asOf } };
  }

  #entryOf({ id }: ModelSession): SessionSnapshot | undefined {
    return [...this.#cache.entries()].find(({ snapshot }) => snapshot.session.sessionId === id)
      ?.snapshot;
  }

  /** Runs `apply`, and records the events that lie beyond the cache's previous position. */
  #applyAndRecord(events: readonly RevocationEvent[], apply: () => void): void {
    const before = this.#cache.position();
    apply();
    const newEvents = events.filter(({ revision }) => {
      const applied = before.find(({ partition }) => partition === revision.partition);
      return applied === undefined || compareRevisions(revision, applied) > 0;
    });
    this.#applied.push(...newEvents);
  }

  #expectAlive({ name }: ModelSession, snapshot: SessionSnapshot): void {
    // After it evicts a revocation, a client may accept the session within L. Only I1 applies.
    const { tombstonesMax, cutoffsMax } = this.#options.limits;
    if (Math.min(tombstonesMax, cutoffsMax) < UNLIMITED) return;
    if (this.#applied.some((event) => endsSession(event, snapshot))) {
      this.#violation ??= `I2: ${name} is accepted after its end was applied`;
    }
  }

  #expectSafeEntries(): void {
    for (const { snapshot } of this.#cache.entries()) {
      if (this.#applied.some((event) => isAfter(event, snapshot) && affects(event, snapshot))) {
        this.#violation ??= `I3: a cached entry predates an event that affects it`;
      }
    }
  }

  /** A cached response must postdate every event about its session, even one that exempts it. */
  #expectSafeFill(
    { name }: ModelSession,
    snapshot: SessionSnapshot,
    before: SessionSnapshot | undefined,
  ): void {
    if (
      this.#applied.some(
        (event) => isAfter(event, snapshot) && affects(withoutExemptions(event), snapshot),
      )
    ) {
      this.#violation ??= `I3: a cached response about ${name} predates an event about it`;
    }
    if (before !== undefined && compareRevisions(snapshot.asOf, before.asOf) < 0) {
      this.#violation ??= `I10: the cache reverts to an older response about ${name}`;
    }
  }
}

function revisionKey({ revision }: RevocationEvent): string {
  return `${revision.partition}:${revision.generation}/${revision.sequence}`;
}

function isAfter({ revision }: RevocationEvent, { asOf }: SessionSnapshot): boolean {
  return revision.partition === asOf.partition && compareRevisions(revision, asOf) > 0;
}

function withoutExemptions(event: RevocationEvent): RevocationEvent {
  const { target } = event;
  return target.kind === "subject" ? { ...event, target: { ...target, except: [] } } : event;
}
