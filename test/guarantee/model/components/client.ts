import type { RevocationEvent, SyncReply, WatchMessage } from "#client/base/event.js";
import type { Instant } from "#client/base/instant.js";
import { compareRevisions, type Revision } from "#client/base/revision.js";
import type { ValidationReply } from "#client/base/session.js";
import type { SessionSnapshot } from "#client/cache/entry-table.js";
import type { PendingSync } from "#client/cache/log-follower.js";
import { type CacheLimits, ValidationCache } from "#client/cache/validation-cache.js";

import { concerns, ends } from "../../schedules/invariants.js";
import type { AuthorityInput } from "./authority.js";
import { describeState, ROOMY } from "./fingerprint.js";
import type { ModelSession } from "./sessions.js";
import { StreamedRequests } from "./streamed-requests.js";

/** Something that happens to the client. `slot` names a question on its way. */
export type ClientInput =
  | { readonly kind: "pass" }
  | { readonly kind: "ask"; readonly slot: number; readonly session: ModelSession }
  | { readonly kind: "answer"; readonly slot: number; readonly reply: ValidationReply }
  | { readonly kind: "cut" }
  | { readonly kind: "ask-sync"; readonly slot: number }
  | { readonly kind: "open" }
  | { readonly kind: "synced"; readonly slot: number; readonly reply: SyncReply }
  | { readonly kind: "message"; readonly message: WatchMessage };

/** A session that a caller is told to be valid. */
export interface Accepted {
  readonly session: ModelSession;
  /** The place in the log at which the authority said so. */
  readonly asOf: Revision;
}

/** The doings of the client because of it. */
export interface ClientOutput {
  /** The session that is accepted by the answer that just came. */
  readonly accepted?: Accepted | undefined;
  /** The session that is refused although that answer says that it is valid. */
  readonly refused?: ModelSession | undefined;
  /** The question that leaves. */
  readonly sent?: Extract<AuthorityInput, { kind: "validate" | "sync" | "watch" }>;
}

const NOTHING: ClientOutput = {};

/** The state of the client, as far as invariants look at it. */
export interface ClientView {
  /** The sessions that memory accepts. */
  readonly hits: readonly Accepted[];
  /** The sessions that memory refuses. */
  readonly refused: readonly ModelSession[];
  /** True: something was forgotten for lack of room, and a floor is left in its place. */
  readonly hasForgotten: boolean;
  /** For each partition with a lease: what was applied, and the age of the proof in steps. */
  readonly leases: readonly { readonly applied: Revision; readonly age: number }[];
  /** An invariant that the client broke all by itself. */
  readonly fault: string | undefined;
}

/** The options of the client in one configuration. */
interface ClientOptions {
  readonly sessions: readonly ModelSession[];
  readonly limits: CacheLimits;
  readonly stepMs: number;
  /** Ages above it are alike, in ms. */
  readonly ageMaxMs: number;
}

/** The shipped cache and validation stream, with its questions on their way. */
export class ClientPart {
  readonly #options: ClientOptions;
  readonly #cache: ValidationCache;
  readonly #stream = new StreamedRequests();
  /** For each request: its session, and the client's position when it was last written. */
  readonly #questions = new Map<number, { session: ModelSession; applied: Revision | undefined }>();
  readonly #syncs = new Map<number, PendingSync>();
  /** The events that were heard in their place, by which their sessions must not come back. */
  readonly #applied: RevocationEvent[] = [];
  #steps = 0;
  #fault: string | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#cache = new ValidationCache(options.limits);
  }

  /** @public Called as a `Part`. */
  take(input: ClientInput): ClientOutput {
    switch (input.kind) {
      case "pass":
        this.#steps += 1;
        return NOTHING;
      case "ask": {
        const { slot, session } = input;
        this.#stream.write(slot, () => this.#cache.beginValidation(session.id, this.#now()));
        const { applied } = this.#cache.partitions[session.partition] ?? {};
        this.#questions.set(slot, { session, applied });
        return { sent: { kind: "validate", slot, session } };
      }
      case "cut":
        this.#stream.cut();
        return NOTHING;
      case "ask-sync": {
        const { slot } = input;
        const question = this.#cache.beginSync(this.#now());
        this.#syncs.set(slot, question);
        return { sent: { kind: "sync", slot, position: question.position } };
      }
      case "open":
        return { sent: { kind: "watch", position: this.#cache.position() } };
      case "answer":
        return this.#answer(input.slot, input.reply);
      case "synced": {
        const question = this.#syncs.get(input.slot);
        this.#syncs.delete(input.slot);
        if (question === undefined) throw new Error("Nobody asked for this Sync");
        this.#hear(input.reply.events, () => {
          this.#cache.applySync(question, input.reply, this.#now());
        });
        return NOTHING;
      }
      case "message":
        this.#hear("events" in input.message ? input.message.events : [], () => {
          this.#cache.applyMessage(input.message, this.#now());
        });
        return NOTHING;
    }
  }

  /** @public Called as a `Part`. */
  describe(): string {
    const { monotonicMs: nowMs } = this.#now();
    return describeState(
      {
        cache: this.#cache,
        questions: this.#questions,
        captures: this.#stream.captures,
        syncs: this.#syncs,
        fault: this.#fault,
        // By their places, because the order of two partitions is no difference.
        applied: new Map(this.#applied.map((event) => [placeOf(event), event])),
      },
      { nowMs, ageMaxMs: this.#options.ageMaxMs },
    );
  }

  /** @public Called as a `Part`. */
  view(): ClientView {
    const now = this.#now();
    const hits: Accepted[] = [];
    const refused: ModelSession[] = [];
    for (const session of this.#options.sessions) {
      const hit = this.#cache.lookup({ sessionId: session.id, digest: session.id }, now);
      if (hit.kind === "denied") refused.push(session);
      if (hit.kind !== "hit") continue;
      hits.push({ session, asOf: hit.entry.snapshot.asOf });
      this.#expectAlive(session, hit.entry.snapshot);
    }
    this.#expectSafeEntries();
    const leases = this.#cache.partitions.flatMap(({ applied, lease }) =>
      applied === undefined || lease === undefined
        ? []
        : [{ applied, age: (now.monotonicMs - lease.sentAt.monotonicMs) / this.#options.stepMs }],
    );
    // An entry from just below the floor would have a lease, had only resets raised the floor.
    const hasForgotten = this.#cache.partitions.some(
      (state) =>
        state.floor !== undefined &&
        state.covers({ ...state.floor, sequence: state.floor.sequence - 1 }),
    );
    return { hits, refused, hasForgotten, leases, fault: this.#fault };
  }

  #now(): Instant {
    const ms = this.#steps * this.#options.stepMs;
    return { monotonicMs: ms, wallMs: ms };
  }

  #answer(slot: number, reply: ValidationReply): ClientOutput {
    const asked = this.#questions.get(slot);
    this.#questions.delete(slot);
    const question = this.#stream.respond(slot);
    if (asked === undefined) throw new Error("Nobody asked this question");
    const { session, applied } = asked;
    if (question?.sessionId !== session.id) {
      throw new Error(`The response about ${session.name} is paired with another request`);
    }
    const now = this.#now();
    const verdict = this.#cache.checkResponse(question, reply, now);
    const kept = this.#entryOf(session);
    const refusal = this.#cache.fill(question, { digest: session.id, reply }, now);
    if (verdict.kind === "deny" && reply.outcome === "valid") return { refused: session };
    if (verdict.kind !== "accept") return NOTHING;
    const { snapshot: facts } = verdict;
    this.#expectAlive(session, facts);
    if (refusal === undefined) this.#expectSafeFill(session, facts, kept);
    if (applied !== undefined && compareRevisions(facts.asOf, applied) < 0) {
      this.#fault ??= `I10: the answer about ${session.name} is older than what had been applied`;
    }
    return { accepted: { session, asOf: facts.asOf } };
  }

  #entryOf({ id }: ModelSession): SessionSnapshot | undefined {
    return [...this.#cache.entries()].find(({ snapshot: facts }) => facts.session.sessionId === id)
      ?.snapshot;
  }

  /** Has the cache apply what came, and notes the events that lie where it went on from. */
  #hear(events: readonly RevocationEvent[], apply: () => void): void {
    const before = this.#cache.position();
    apply();
    const news = events.filter(({ revision }) => {
      const applied = before.find(({ partition }) => partition === revision.partition);
      return applied === undefined || compareRevisions(revision, applied) > 0;
    });
    this.#applied.push(...news);
  }

  #expectAlive({ name }: ModelSession, facts: SessionSnapshot): void {
    // A client that forgets may be told again, within L: then only the bound holds (I1).
    const { tombstonesMax, cutoffsMax } = this.#options.limits;
    if (Math.min(tombstonesMax, cutoffsMax) < ROOMY) return;
    if (this.#applied.some((event) => ends(event, facts))) {
      this.#fault ??= `I2: ${name} is accepted after its end was applied`;
    }
  }

  #expectSafeEntries(): void {
    for (const { snapshot: facts } of this.#cache.entries()) {
      if (this.#applied.some((event) => isAfter(event, facts) && concerns(event, facts))) {
        this.#fault ??= `I3: an entry is kept from before an event that concerns it`;
      }
    }
  }

  /** An answer that is kept knows every event about its session, also those that spared it. */
  #expectSafeFill(
    { name }: ModelSession,
    facts: SessionSnapshot,
    before: SessionSnapshot | undefined,
  ): void {
    if (
      this.#applied.some((event) => isAfter(event, facts) && concerns(spareNobody(event), facts))
    ) {
      this.#fault ??= `I3: an answer about ${name} is kept from before an event about it`;
    }
    if (before !== undefined && compareRevisions(facts.asOf, before.asOf) < 0) {
      this.#fault ??= `I10: memory goes back to an older answer about ${name}`;
    }
  }
}

function placeOf({ revision }: RevocationEvent): string {
  return `${revision.partition}:${revision.generation}/${revision.sequence}`;
}

function isAfter({ revision }: RevocationEvent, { asOf }: SessionSnapshot): boolean {
  return revision.partition === asOf.partition && compareRevisions(revision, asOf) > 0;
}

function spareNobody(event: RevocationEvent): RevocationEvent {
  const { target } = event;
  return target.kind === "subject" ? { ...event, target: { ...target, except: [] } } : event;
}
