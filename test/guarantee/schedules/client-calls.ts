import { compareRevisions, type Revision } from "#client/base/revision.ts";
import type { SessionEnd } from "#client/base/session.ts";
import type { CacheEntry } from "#client/cache/entry-table.ts";
import type { LogChanges } from "#client/cache/log-follower.ts";
import type { OwnMutation } from "#client/cache/mutation-applier.ts";
import { SIGNED_SEQUENCE } from "#client/cache/mutation-order.ts";
import { updatesAfterRevoke, updatesAfterRevokeSubject } from "#client/mutations/cache-updates.ts";
import type { StreamState } from "#server/revocations/stream/stream-state.ts";
import { replyAfterUpdate } from "#server/rpc/wire/validate-reply.ts";

import { type AuthorityInstance, carriedValidationOf } from "./authority-instance.ts";
import type { Authority } from "./authority.ts";
import type { CachingClient } from "./caching-client.ts";
import { CAUSE, L_MS, PARTITIONS } from "./constants.ts";
import type { Feature } from "./features.ts";
import {
  changedAtMs,
  checkAccepted,
  checkCache,
  checkOwnChange,
  checkRefused,
  checkReported,
  checkSignedLease,
  checkTenantIsolation,
  isAfterRotation,
  type PartitionTruth,
  type SessionTruth,
} from "./invariants.ts";
import type { Network } from "./network.ts";
import { replay } from "./signed-sessions.ts";
import type { Call, Step } from "./steps.ts";
import { announce, change, revoke, revokeGroup } from "./store-operations.ts";
import type { TokenTruth } from "./tokens.ts";

const END: SessionEnd = { ...CAUSE, atMs: undefined };
const REVOKE_OPTIONS = { ...CAUSE, propagation: "committed", requestId: "" } as const;
const REPLY = { revokedCountEstimate: 0, achieved: "committed", effectiveWithinMs: 0 } as const;

interface Stream {
  readonly instance: AuthorityInstance;
  readonly state: StreamState;
  isOpen: boolean;
  /** Keeps the stream's messages in order. */
  lastArrivalMs: number;
}

interface ClientCallsContext {
  readonly authority: Authority;
  readonly network: Network;
  readonly seen: Set<Feature>;
}

type StepOf<K extends Step["kind"]> = Extract<Step, { kind: K }>;

/** Sends one client's requests through the simulated network, and handles the responses. */
export class ClientCalls {
  readonly client: CachingClient;
  readonly #environment: ClientCallsContext;
  #streams: Stream[] = [];

  constructor(client: CachingClient, environment: ClientCallsContext) {
    this.client = client;
    this.#environment = environment;
  }

  /** Performs a step, unless the client is suspended. */
  act(step: Exclude<Extract<Step, { client: number }>, { kind: "restart-client" }>): void {
    if (!this.client.isRunning) return;
    const { authority, seen } = this.#environment;
    if ("selector" in step) {
      const session = authority.pick(step.selector);
      if (session !== undefined) this.#call(session, step);
      return;
    }
    switch (step.kind) {
      case "suspend":
        if (this.client.suspend(step.ms)) seen.add("a suspended client");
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
      case "replay":
        this.#replay(step.copies);
        return;
      case "cut":
        this.cut();
    }
  }

  /** Looks up every token in the cache, and checks the invariants. */
  check(): void {
    if (!this.client.isRunning) return;
    const { authority } = this.#environment;
    for (const session of authority.sessions) {
      for (const token of session.tokens) this.#lookUp(session, token);
    }
    checkCache(this.client, authority.partitions);
  }

  #lookUp(session: SessionTruth, token: TokenTruth): void {
    const { authority, seen } = this.#environment;
    const { cache, options } = this.client;
    const { sessionId, tokenDigest: digest } = token;
    const [now, staleMaxMs] = [this.client.now(), 2 * L_MS];
    const partition = authority.partitionOf(session);
    const input = { sessionId, digest, staleMaxMs, ridesOutage: options.ridesOutage };
    const hit = cache.lookup(input, now);
    if (hit.kind === "denied") {
      seen.add("a cached refusal");
      checkRefused(session);
    } else if (hit.kind === "hit") {
      seen.add("a cache hit");
      const { snapshot } = hit.entry;
      checkAccepted(this.client, session, { token, snapshot, partition });
      checkOwnChange(this.client, snapshot);
      this.#checkHit(hit.entry, partition);
      if (token.tokenFamily === undefined) return;
      if (hit.entry.digest !== undefined)
        seen.add("a delegation token on its session token's entry");
      if (isAfterRotation(token, snapshot))
        seen.add("a delegation token accepted after a periodic rotation");
      if (token.keyRemovedAtMs < Infinity) seen.add("a delegation token of a removed key accepted");
    } else {
      const entry = cache.lookupStale(input, now)?.entry;
      if (entry === undefined) return;
      const { snapshot, sendSequence } = entry;
      seen.add("a stale result");
      checkAccepted(this.client, session, { token, snapshot, partition, staleMaxMs });
      checkOwnChange(this.client, snapshot);
      if (sendSequence !== SIGNED_SEQUENCE) return;
      seen.add("a stale result from a signed session");
      checkSignedLease(this.client, staleMaxMs);
    }
  }

  #checkHit({ snapshot, sendSequence }: CacheEntry, partition: PartitionTruth): void {
    const { authority, seen } = this.#environment;
    if (changedAtMs(partition, snapshot) < Infinity)
      seen.add("a session accepted between its change and the bound");
    if (sendSequence !== SIGNED_SEQUENCE) return;
    seen.add("a hit on a signed session");
    checkSignedLease(this.client, L_MS);
    if (authority.partitions.some(({ primary }) => primary.aheadMs > 0))
      seen.add("a hit on a signed session under skewed store clocks");
  }

  /** Presents earlier signed sessions to this client. Each number picks one, from the oldest. */
  #replay(copies: readonly number[]): void {
    const { authority, seen } = this.#environment;
    for (const index of copies) {
      const copy = authority.signed[index % authority.signed.length];
      if (copy === undefined) return;
      replay(this.client, copy, seen);
      // The next one may replace or evict this entry.
      this.#lookUp(copy.session, copy.token);
    }
  }

  /** Sends an instance's new events on this client's streams from it. */
  async push(instance: AuthorityInstance, given: StepOf<"push">): Promise<void> {
    for (const stream of this.#streams) {
      if (stream.instance === instance) await this.#drain(stream, given);
    }
  }

  /** Cuts all streams from an instance, or the oldest stream if none is given. */
  cut(instance?: AuthorityInstance): void {
    const lost =
      instance === undefined
        ? this.#streams.slice(0, 1)
        : this.#streams.filter((stream) => stream.instance === instance);
    for (const stream of lost) stream.isOpen = false;
    this.#streams = this.#streams.filter(({ isOpen }) => isOpen);
  }

  /** Delivers a request after a delay, and its response after another delay or never. */
  #exchange<T>(
    call: Call,
    serve: (instance: AuthorityInstance) => T | Promise<T>,
    receive: (response: Awaited<T> | undefined) => void,
  ): void {
    const { authority, network } = this.#environment;
    network.send(call.requestDelayMs, undefined, async () => {
      const response = await serve(authority.instance(call.instance));
      network.send(call.responseDelayMs, this.client, () => {
        receive(call.isLost ? undefined : response);
        this.check();
      });
    });
  }

  /** The session's tenant if the client serves it, and otherwise the client's first tenant. */
  #tenantFor({ tenantId }: SessionTruth): string {
    const { tenants } = this.client.options;
    return tenants.includes(tenantId) ? tenantId : (tenants[0] ?? "");
  }

  #call(session: SessionTruth, step: Extract<Step, { client: number; selector: number }>): void {
    switch (step.kind) {
      case "validate":
        for (const age of step.tokens) {
          const token = session.tokens.at(-1 - (age % session.tokens.length));
          if (token !== undefined) this.#validate(session, token, step);
        }
        return;
      case "revoke":
        this.#revoke(session, step);
        return;
      case "change":
        this.#change(session, step);
        return;
      case "change-subject":
        this.#changeSubject(session, step);
        return;
      case "revoke-subject":
        this.#revokeSubject(session, step);
    }
  }

  #validate(session: SessionTruth, token: TokenTruth, call: Call): void {
    const { authority, seen } = this.#environment;
    const { sessionId, partition } = session;
    const tenantId = this.#tenantFor(session);
    if (tenantId !== session.tenantId) seen.add("a validation of another tenant's session");
    const { cache } = this.client;
    const request = cache.beginValidation(sessionId, this.client.now());
    const known = cache.position().find((applied) => applied.partition === partition);
    this.#exchange(
      call,
      (instance) => {
        authority.recordServed(instance, partition);
        return instance.validate(partition, token, tenantId);
      },
      (reply) => {
        if (reply === undefined) return;
        const now = this.client.now();
        const verdict = cache.checkResponse(request, reply, now);
        cache.cacheResponse(request, { digest: token.tokenDigest, reply }, now);
        if (verdict.kind === "deny" && token.tokenFamily) seen.add("a delegation token rejected");
        if (verdict.kind === "deny" && reply.outcome === "valid") checkRefused(session);
        if (verdict.kind !== "accept") return;
        seen.add("an accepted response");
        const { snapshot } = verdict;
        checkAccepted(this.client, session, {
          token,
          snapshot,
          partition: authority.partitionOf(session),
        });
        if (known !== undefined && compareRevisions(snapshot.asOf, known) < 0) {
          throw new Error("I10: an accepted response is older than the applied revision");
        }
      },
    );
  }

  #revoke(session: SessionTruth, call: Call): void {
    const { authority } = this.#environment;
    const { sessionId, partition } = session;
    const tenantIds = [this.#tenantFor(session)];
    this.#exchange(
      call,
      (instance) => {
        const eventId = authority.newEvent(this.client);
        return authority.change(instance, partition, (data) =>
          revoke(data, session, { tenantIds, eventId }),
        );
      },
      (reply) => {
        const uncertain = { kind: "uncertain", sessionId } as const;
        this.#applyOwnMutations(
          reply === undefined ? [uncertain] : updatesAfterRevoke(sessionId, reply, END),
        );
        if (reply?.found === true && !reply.alreadyRevoked) this.client.ended.add(sessionId);
      },
    );
  }

  #change(session: SessionTruth, call: StepOf<"change">): void {
    const { authority, seen } = this.#environment;
    const { sessionId, partition } = session;
    const tenantIds = [this.#tenantFor(session)];
    const { cache } = this.client;
    const tokenDigest = cache.findById(sessionId)?.digest;
    const request = cache.beginValidation(sessionId, this.client.now());
    this.#exchange(
      call,
      (instance) => {
        const eventId = authority.newEvent(this.client);
        authority.recordServed(instance, partition);
        const changed = authority.change(instance, partition, (data) =>
          change(data, session, { tenantIds, eventId, isQuiet: call.isQuiet, tokenDigest }),
        );
        const updated = changed && replyAfterUpdate(changed);
        if (updated !== undefined) {
          authority.sign(instance, session, updated);
          seen.add("a session signed with an update");
        }
        return changed;
      },
      (changed) => {
        if (changed === undefined) {
          this.#applyOwnMutations([{ kind: "uncertain", sessionId, keepsAccess: true }]);
          return;
        }
        const { revision, record } = changed;
        const reply = carriedValidationOf(changed);
        if (reply && tokenDigest !== undefined)
          cache.cacheResponse(request, { digest: tokenDigest, reply }, this.client.now());
        const validatedBy = request.sendSequence;
        this.#applyOwnMutations([{ kind: "changed", sessionId, revision, validatedBy }]);
        this.client.changed(sessionId, { revision, version: record.version });
        if (cache.findById(sessionId)?.digest !== undefined) seen.add("an own update cached");
      },
    );
  }

  /** Updates each session of a subject between two events for the subject, like `updateSubject`. */
  #changeSubject(session: SessionTruth, call: StepOf<"change-subject">): void {
    const { authority, network } = this.#environment;
    const { partition, subject } = session;
    const owner = { tenantId: this.#tenantFor(session), subject };
    const logEvent = (instance: AuthorityInstance): Revision | undefined => {
      const command = { ...owner, eventId: authority.newEvent(this.client) };
      return authority.change(instance, partition, (data) => announce(data, command));
    };
    network.send(call.requestDelayMs, undefined, () => {
      logEvent(authority.instance(call.instance));
    });
    this.#exchange(
      { ...call, requestDelayMs: call.requestDelayMs + call.gapMs },
      (instance) => ({
        changes: authority.changeSessions(instance, { ...owner, partition }),
        revision: logEvent(instance),
      }),
      (reply) => {
        const { changes = [], revision } = reply ?? {};
        this.#applyOwnMutations([{ kind: "subject-uncertain", ...owner, revision }]);
        if (revision === undefined) return;
        const target = { kind: "subject", subject, except: [] } as const;
        this.client.subjectChanges.push({ ...owner, kind: "changed", target, revision });
        for (const each of changes) this.client.changed(each.sessionId, each);
      },
    );
  }

  #revokeSubject(session: SessionTruth, call: StepOf<"revoke-subject">): void {
    const { authority } = this.#environment;
    const { sessionId, partition, subject } = session;
    const tenantId = this.#tenantFor(session);
    const scope = call.isExcepted
      ? ({ kind: "except", sessionId } as const)
      : ({ kind: "all" } as const);
    const exceptSessionId = call.isExcepted ? sessionId : undefined;
    this.#exchange(
      call,
      (instance) => {
        const eventId = authority.newEvent(this.client);
        return authority.change(instance, partition, (data) => ({
          revision: revokeGroup(
            data,
            { kind: "subject", tenantId, subject, exceptSessionId },
            eventId,
          ),
        }));
      },
      (reply) => {
        // The call was rejected without effect, because the exempted session has ended.
        if (reply !== undefined && reply.revision === undefined) return;
        this.#applyOwnMutations(
          reply === undefined
            ? [{ kind: "subject-uncertain", tenantId, subject, revision: undefined }]
            : updatesAfterRevokeSubject(
                { ...REVOKE_OPTIONS, tenantId, subject, scope },
                { ...REPLY, ...reply },
              ),
        );
      },
    );
  }

  #sync(call: StepOf<"sync">): void {
    const { authority, seen } = this.#environment;
    const { cache, filter } = this.client;
    const sentAt = this.client.now();
    const request = cache.beginSync(sentAt);
    this.#exchange(
      call,
      async (instance) => {
        for (const partition of PARTITIONS) authority.recordServed(instance, partition);
        instance.unreadable = call.unreadable;
        const reply = await instance.sync(request, {
          filter,
          isTruncated: call.isTruncated,
        });
        instance.unreadable = undefined;
        const isBehind = request.position.some(
          ({ partition }) =>
            partition !== call.unreadable &&
            !reply.heads.some((head) => head.partition === partition),
        );
        if (isBehind) seen.add("an instance behind the client");
        return { instance, reply };
      },
      (response) => {
        if (response === undefined) return;
        checkTenantIsolation(this.client, response.reply);
        const result = cache.applySync(request, response.reply, this.client.now());
        this.client.syncedAtMs = Math.max(this.client.syncedAtMs, sentAt.trueMs);
        this.#recordChanges(result.changes);
        checkReported(response.reply, result.changes);
        this.#replay(call.copies);
        if (result.hasMorePast) seen.add("a floor lowered by a look-back");
        if (result.renewedLeaseCount === 0) return;
        seen.add("a lease renewed");
        if (this.#streams.some(({ instance }) => instance !== response.instance)) {
          seen.add("a Sync and a stream on different instances");
        }
      },
    );
  }

  #open(call: Call): void {
    const { authority, network } = this.#environment;
    const position = this.client.cache.position();
    network.send(call.requestDelayMs, undefined, async () => {
      const instance = authority.instance(call.instance);
      const state = await instance.open(position, this.client.filter);
      const stream = { instance, state, isOpen: true, lastArrivalMs: 0 };
      this.#streams.push(stream);
      await this.#drain(stream, { ...call, isUnknown: false });
    });
  }

  async #drain(
    stream: Stream,
    { responseDelayMs, isUnknown }: Pick<StepOf<"push">, "responseDelayMs" | "isUnknown">,
  ): Promise<void> {
    const { network, seen } = this.#environment;
    for (const message of await stream.instance.drain(stream.state)) {
      checkTenantIsolation(this.client, message);
      if (isUnknown && message.kind === "batch") {
        seen.add("events in a message that the client does not know");
        continue;
      }
      stream.lastArrivalMs = Math.max(stream.lastArrivalMs, network.nowMs + responseDelayMs);
      network.send(stream.lastArrivalMs - network.nowMs, this.client, () => {
        if (!stream.isOpen) return;
        this.#recordChanges(this.client.cache.applyMessage(message, this.client.now()));
        this.check();
      });
    }
  }

  #applyOwnMutations(mutations: readonly OwnMutation[]): void {
    for (const mutation of mutations)
      this.#recordChanges(this.client.cache.applyOwnMutation(mutation, this.client.now()));
  }

  #recordChanges({ events, resets }: LogChanges): void {
    const { authority, seen } = this.#environment;
    this.client.applied.push(...events);
    if (resets.length > 0) seen.add("a reset");
    if (events.some(({ kind, target }) => kind === "changed" && target.kind === "subject"))
      seen.add("a subject's change applied");
    const isByOtherClient = events.some(({ kind, eventId }) => {
      const author = authority.authorOf(eventId);
      return kind === "revoked" && author !== undefined && author !== this.client;
    });
    if (isByOtherClient) seen.add("a revocation by the other client");
  }
}
