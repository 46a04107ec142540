import { compareRevisions } from "#client/base/revision.js";
import type { SessionEnd } from "#client/base/session.js";
import type { Changes } from "#client/cache/log-follower.js";
import type { OwnMutation } from "#client/cache/mutation-applier.js";
import { afterRevoke, afterRevokeSubject } from "#client/mutations/cache-updates.js";
import type { StreamState } from "#server/revocations/stream/stream-state.js";

import type { Replica } from "./authority-instance.js";
import type { Authority } from "./authority.js";
import type { CachingClient } from "./caching-client.js";
import { CAUSE, PARTITIONS } from "./constants.js";
import type { Feature } from "./features.js";
import {
  checkAccepted,
  checkCache,
  checkOwnChange,
  checkRefused,
  checkTold,
  type KnownSession,
} from "./invariants.js";
import type { Network } from "./network.js";
import type { Call, Step } from "./steps.js";
import { change, revoke, revokeMany } from "./store-operations.js";

/** The end that a client tells of a session it revoked. */
const END: SessionEnd = { ...CAUSE, atMs: undefined };
const WORDS = { ...CAUSE, propagation: "committed", requestId: "" } as const;
const REPLY = { revokedCountEstimate: 0, achieved: "committed", effectiveWithinMs: 0 } as const;

/** A stream from a replica. */
interface Stream {
  readonly replica: Replica;
  readonly state: StreamState;
  isOpen: boolean;
  /** Its messages arrive in order. */
  lastArrivalMs: number;
}

/** The surroundings of a client. */
interface Surroundings {
  readonly authority: Authority;
  readonly network: Network;
  readonly seen: Set<Feature>;
}

type StepOf<K extends Step["kind"]> = Extract<Step, { kind: K }>;

/** One client in the world: what it sends, and what it makes of what comes back. */
export class ClientCalls {
  readonly client: CachingClient;
  readonly #around: Surroundings;
  #streams: Stream[] = [];

  constructor(client: CachingClient, around: Surroundings) {
    this.client = client;
    this.#around = around;
  }

  /** Does what a step says, unless it stands still. */
  act(step: Extract<Step, { client: number }>): void {
    if (!this.client.isAwake) return;
    const { authority, seen } = this.#around;
    if ("who" in step) {
      const session = authority.pick(step.who);
      if (session !== undefined) this.#call(session, step);
      return;
    }
    switch (step.kind) {
      case "suspend":
        if (this.client.suspend(step.ms)) seen.add("a client that stood still");
        return;
      case "step-wall":
        if (this.client.stepWall(step.ms)) seen.add("a wall clock stepped");
        return;
      case "sync":
        this.#sync(step);
        return;
      case "open":
        this.#open(step);
        return;
      case "cut":
        this.cut();
    }
  }

  /** Asks memory about every session, and holds what it keeps to the invariants. */
  check(): void {
    if (!this.client.isAwake) return;
    const { authority, seen } = this.#around;
    const now = this.client.now();
    for (const session of authority.sessions) {
      const { sessionId } = session;
      const hit = this.client.cache.lookup({ sessionId, digest: sessionId }, now);
      if (hit.kind === "denied") {
        seen.add("a refusal from memory");
        checkRefused(session);
      } else if (hit.kind === "hit") {
        seen.add("an answer from memory");
        const { snapshot: facts } = hit.entry;
        checkAccepted(this.client, session, { facts, staleAtMs: authority.staleAtMs(session) });
        checkOwnChange(this.client, facts);
      }
    }
    checkCache(this.client, authority.partitions);
  }

  /** Brings the news of a replica to the streams from it. */
  async push(replica: Replica, given: StepOf<"push">): Promise<void> {
    for (const stream of this.#streams) {
      if (stream.replica === replica) await this.#talk(stream, given);
    }
  }

  /** Loses the oldest stream, or all that come from a replica. */
  cut(replica?: Replica): void {
    const lost =
      replica === undefined
        ? this.#streams.slice(0, 1)
        : this.#streams.filter((stream) => stream.replica === replica);
    for (const stream of lost) stream.isOpen = false;
    this.#streams = this.#streams.filter(({ isOpen }) => isOpen);
  }

  /** Has a replica answer a request when it arrives, and the client hear of it later, or never. */
  #exchange<T>(
    call: Call,
    serve: (replica: Replica) => T | Promise<T>,
    receive: (answer: Awaited<T> | undefined) => void,
  ): void {
    const { authority, network } = this.#around;
    network.send(call.thereMs, undefined, async () => {
      const answer = await serve(authority.replica(call.replica));
      network.send(call.backMs, this.client, () => {
        receive(call.isLost ? undefined : answer);
        this.check();
      });
    });
  }

  /** The tenant that it names for a session: one of its own. */
  #tenantFor({ tenantId }: KnownSession): string {
    const { tenants } = this.client.options;
    return tenants.includes(tenantId) ? tenantId : (tenants[0] ?? "");
  }

  #call(session: KnownSession, step: Extract<Step, { client: number; who: number }>): void {
    switch (step.kind) {
      case "validate":
        this.#validate(session, step);
        return;
      case "revoke":
        this.#revoke(session, step);
        return;
      case "change":
        this.#change(session, step);
        return;
      case "revoke-subject":
        this.#revokeSubject(session, step);
    }
  }

  #validate(session: KnownSession, call: Call): void {
    const { authority, seen } = this.#around;
    const { sessionId, partition } = session;
    const tenantId = this.#tenantFor(session);
    if (tenantId !== session.tenantId) seen.add("a session of another tenant asked about");
    const { cache } = this.client;
    const question = cache.beginValidation(sessionId, this.client.now());
    const known = cache.position().find((applied) => applied.partition === partition);
    this.#exchange(
      call,
      (replica) => {
        authority.noteAnswer(replica, partition);
        return replica.validate(partition, { sessionId, tenantId, digest: sessionId });
      },
      (reply) => {
        if (reply === undefined) return;
        const now = this.client.now();
        const verdict = cache.checkResponse(question, reply, now);
        cache.fill(question, { digest: sessionId, reply }, now);
        if (verdict.kind === "deny" && reply.outcome === "valid") checkRefused(session);
        if (verdict.kind !== "accept") return;
        seen.add("an answer of the authority");
        const { snapshot: facts } = verdict;
        checkAccepted(this.client, session, { facts, staleAtMs: authority.staleAtMs(session) });
        if (known !== undefined && compareRevisions(facts.asOf, known) < 0) {
          throw new Error("I10: an accepted answer is older than what was applied");
        }
      },
    );
  }

  #revoke(session: KnownSession, call: Call): void {
    const { authority } = this.#around;
    const { sessionId, partition } = session;
    const tenantIds = [this.#tenantFor(session)];
    this.#exchange(
      call,
      (replica) => {
        const eventId = authority.newEvent(this.client);
        return authority.change(replica, partition, (data) =>
          revoke(data, session, { tenantIds, eventId }),
        );
      },
      (reply) => {
        const uncertain = { kind: "uncertain", sessionId } as const;
        this.#completed(reply === undefined ? [uncertain] : afterRevoke(sessionId, reply, END));
        if (reply?.found === true && !reply.alreadyRevoked) this.client.ended.add(sessionId);
      },
    );
  }

  #change(session: KnownSession, call: StepOf<"change">): void {
    const { authority } = this.#around;
    const { sessionId, partition } = session;
    const tenantIds = [this.#tenantFor(session)];
    this.#exchange(
      call,
      (replica) => {
        const eventId = authority.newEvent(this.client);
        return authority.change(replica, partition, (data) =>
          change(data, session, { tenantIds, eventId, isQuiet: call.isQuiet }),
        );
      },
      (changed) => {
        if (changed === undefined) {
          this.#completed([{ kind: "uncertain", sessionId }]);
          return;
        }
        this.#completed([{ kind: "changed", sessionId, revision: changed.revision }]);
        this.client.changed(sessionId, changed);
      },
    );
  }

  #revokeSubject(session: KnownSession, call: StepOf<"revoke-subject">): void {
    const { authority } = this.#around;
    const { sessionId, partition, subject } = session;
    const tenantId = this.#tenantFor(session);
    const scope = call.isExcepted
      ? ({ kind: "except", sessionId } as const)
      : ({ kind: "all" } as const);
    const exceptSessionId = call.isExcepted ? sessionId : undefined;
    this.#exchange(
      call,
      (replica) => {
        const eventId = authority.newEvent(this.client);
        return authority.change(replica, partition, (data) => ({
          revision: revokeMany(
            data,
            { kind: "subject", tenantId, subject, exceptSessionId },
            eventId,
          ),
        }));
      },
      (reply) => {
        // Refused: the session to spare has ended, and nothing was applied.
        if (reply !== undefined && reply.revision === undefined) return;
        this.#completed(
          reply === undefined
            ? [{ kind: "subject-uncertain", tenantId, subject, revision: undefined }]
            : afterRevokeSubject({ ...WORDS, tenantId, subject, scope }, { ...REPLY, ...reply }),
        );
      },
    );
  }

  #sync(call: StepOf<"sync">): void {
    const { authority, seen } = this.#around;
    const { cache, filter } = this.client;
    const question = cache.beginSync(this.client.now());
    this.#exchange(
      call,
      async (replica) => {
        for (const partition of PARTITIONS) authority.noteAnswer(replica, partition);
        replica.unreadable = call.unreadable;
        const reply = await replica.sync(question.position, { filter, isFull: call.isFull });
        replica.unreadable = undefined;
        const isBehind = question.position.some(
          ({ partition }) =>
            partition !== call.unreadable &&
            !reply.heads.some((head) => head.partition === partition),
        );
        if (isBehind) seen.add("a replica behind the client");
        return { replica, reply };
      },
      (answer) => {
        if (answer === undefined) return;
        checkTold(this.client, answer.reply);
        const result = cache.applySync(question, answer.reply, this.client.now());
        this.#note(result.changes);
        if (result.renewed === 0) return;
        seen.add("a lease renewed");
        if (this.#streams.some(({ replica }) => replica !== answer.replica)) {
          seen.add("a Sync elsewhere than the stream");
        }
      },
    );
  }

  #open(call: Call): void {
    const { authority, network } = this.#around;
    const position = this.client.cache.position();
    network.send(call.thereMs, undefined, async () => {
      const replica = authority.replica(call.replica);
      const state = await replica.open(position, this.client.filter);
      const stream = { replica, state, isOpen: true, lastArrivalMs: 0 };
      this.#streams.push(stream);
      await this.#talk(stream, { ...call, isUnknown: false });
    });
  }

  async #talk(
    stream: Stream,
    { backMs, isUnknown }: Pick<StepOf<"push">, "backMs" | "isUnknown">,
  ): Promise<void> {
    const { network, seen } = this.#around;
    for (const message of await stream.replica.talk(stream.state)) {
      checkTold(this.client, message);
      if (isUnknown && message.kind === "batch") {
        seen.add("events in a message that the client does not know");
        continue;
      }
      stream.lastArrivalMs = Math.max(stream.lastArrivalMs, network.nowMs + backMs);
      network.send(stream.lastArrivalMs - network.nowMs, this.client, () => {
        if (!stream.isOpen) return;
        this.#note(this.client.cache.applyMessage(message, this.client.now()));
        this.check();
      });
    }
  }

  /** Applies the effects of a call of its own. */
  #completed(mutations: readonly OwnMutation[]): void {
    for (const mutation of mutations) this.#note(this.client.cache.applyOwnMutation(mutation));
  }

  #note({ events, resets }: Changes): void {
    const { authority, seen } = this.#around;
    this.client.applied.push(...events);
    if (resets.length > 0) seen.add("a reset");
    const isOfOther = events.some(({ kind, eventId }) => {
      const author = authority.authorOf(eventId);
      return kind === "revoked" && author !== undefined && author !== this.client;
    });
    if (isOfOther) seen.add("an end by the other client");
  }
}
