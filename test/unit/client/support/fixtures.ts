import type { RevocationEvent, SyncReply } from "#client/base/event.ts";
import type { Instant } from "#client/base/instant.ts";
import type { Revision, RevisionRange } from "#client/base/revision.ts";
import type { Session, ValidationReply } from "#client/base/session.ts";
import { type CacheLimits, ValidationCache } from "#client/cache/validation-cache.ts";
import type { PendingValidation } from "#client/cache/verdict.ts";

export const L_MS = 3_000;

/** The default session, in partition 0. */
export const SESSION_ID = "00aaaaaaaaaaaaaaaaaaaaaa";

export const DIGEST = "d1";

const LARGE_LIMITS: CacheLimits = {
  entriesMax: 100,
  tombstonesMax: 100,
  changedSessionsMax: 100,
  cutoffsMax: 100,
  ownMutationsMax: 100,
  maxStalenessMs: L_MS,
};

/** Creates a cache whose limits are large by default. */
export function createCache(limits: Partial<CacheLimits> = {}): ValidationCache {
  return new ValidationCache({ ...LARGE_LIMITS, ...limits });
}

/** `ms` after an arbitrary start, on both clocks. */
export function at(ms: number): Instant {
  return { monotonicMs: 1_000 + ms, wallMs: 1_700_000_000_000 + ms };
}

export function rev(sequence: number, generation = 1, partition = 0): Revision {
  return { partition, generation, sequence };
}

/** The revisions after `from`, up to and including `through`, in partition 0 and generation 1. */
export function range(from: number, through: number): RevisionRange {
  return { fromExclusive: rev(from), through: rev(through) };
}

export function session(overrides: Partial<Session> = {}): Session {
  return {
    sessionId: SESSION_ID,
    tenantId: "acme",
    subject: "alice",
    state: "active",
    createdAtMs: 1_000,
    authenticatedAtMs: undefined,
    lastSeenAtMs: 1_000,
    idleExpiresAtMs: 1_801_000,
    absoluteExpiresAtMs: 43_201_000,
    updatedAtMs: 1_000,
    version: 1,
    policy: "default",
    clientId: "web",
    origin: "",
    device: { id: "", name: "", ipAddress: "", userAgent: "" },
    bindingPolicy: {
      ipAddress: "off",
      userAgent: "off",
      deviceId: "off",
      ipPrefixV4: 0,
      ipPrefixV6: 0,
    },
    aal: 1,
    amr: [],
    actor: "",
    attributes: new Map(),
    replacesSessionId: "",
    ended: undefined,
    ...overrides,
  };
}

/** A VALID response for a session that was issued and validated at sequence 0. */
export function reply(overrides: Partial<ValidationReply> = {}): ValidationReply {
  return {
    outcome: "valid",
    session: session(),
    asOf: rev(0),
    issued: rev(0),
    validForMs: 1_800_000,
    superseded: false,
    authenticationAgeMs: undefined,
    cacheable: true,
    maxStalenessMs: L_MS,
    tokenFamily: undefined,
    ended: undefined,
    ...overrides,
  };
}

/** An event that revokes `SESSION_ID` by default. */
export function revoked(
  revision: Revision,
  overrides: Partial<RevocationEvent> = {},
): RevocationEvent {
  return {
    revision,
    eventId: `e-${revision.partition}-${revision.generation}-${revision.sequence}`,
    kind: "revoked",
    trigger: undefined,
    target: { kind: "session", sessionId: SESSION_ID },
    cutoff: undefined,
    tenantId: "acme",
    reason: "user-logout",
    initiatingEntity: "user",
    revokedAtMs: undefined,
    ...overrides,
  };
}

/** An event that revokes all of alice's sessions except the listed ones. */
export function subjectRevoked(
  revision: Revision,
  except: readonly string[] = [],
): RevocationEvent {
  return revoked(revision, {
    target: { kind: "subject", subject: "alice", except },
    cutoff: revision,
  });
}

/** A Sync response with one head and no events. */
export function syncReply(head: Revision, overrides: Partial<SyncReply> = {}): SyncReply {
  return {
    ranges: [],
    events: [],
    heads: [head],
    resets: [],
    maxStalenessMs: L_MS,
    deploymentId: "d",
    ...overrides,
  };
}

/** Applies Opened at a revision of partition 0. */
export function open(cache: ValidationCache, position: Revision, now = at(0)): void {
  cache.applyMessage(
    { kind: "opened", position: [position], deploymentId: "d", maxStalenessMs: L_MS },
    now,
  );
}

/** Applies a stream batch of partition 0. */
export function push(
  cache: ValidationCache,
  covered: RevisionRange,
  ...events: readonly RevocationEvent[]
): void {
  cache.applyMessage({ kind: "batch", ranges: [covered], events }, at(0));
}

/** Sends a validation and applies its response at the same instant, to fill the cache. */
export function warm(
  cache: ValidationCache,
  options: { readonly now?: Instant; readonly reply?: ValidationReply } = {},
): PendingValidation {
  const now = options.now ?? at(0);
  const request = cache.beginValidation(SESSION_ID, now);
  cache.cacheResponse(request, { digest: DIGEST, reply: options.reply ?? reply() }, now);
  return request;
}

/** Sends a Sync and applies an empty response at the same instant. */
export function sync(cache: ValidationCache, head: Revision, now: Instant): void {
  cache.applySync(cache.beginSync(now), syncReply(head), now);
}

/** Looks up the session in the cache, and returns the kind of result. */
export function hit(cache: ValidationCache, now: Instant, digest = DIGEST): string {
  return cache.lookup({ sessionId: SESSION_ID, digest }, now).kind;
}

/** Creates a cache whose stream has opened at a sequence of partition 0. */
export function openedCache(sequence = 0, limits: Partial<CacheLimits> = {}): ValidationCache {
  const cache = createCache(limits);
  open(cache, rev(sequence));
  return cache;
}

/** Like `openedCache`, with the session cached as of that sequence. */
export function warmedCache(sequence = 0, limits: Partial<CacheLimits> = {}): ValidationCache {
  const cache = openedCache(sequence, limits);
  warm(cache, { reply: reply({ asOf: rev(sequence) }) });
  return cache;
}
