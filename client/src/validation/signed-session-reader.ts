import type { Clock } from "../base/clock.ts";
import type { SignedSessionKey } from "../base/event.ts";
import { instantOf } from "../base/instant.ts";
import type { ValidationReply } from "../base/session.ts";
import type { SignedRefusal } from "../cache/signed-entry.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import { isServed } from "../options/tenant-choice.ts";
import type { Coverage } from "../sync/coverage.ts";
import {
  decodeSignedSession,
  importReaders,
  type NamedReader,
} from "../transport/signed-session-codec.ts";
import { passProofOn } from "./token-proofs.ts";
import { countOne, type ValidationCounters } from "./validation-counters.ts";
import { isOtherTenant, type ValidationInput } from "./validation-input.ts";
import type { SourceEntry } from "./validation.ts";

/** docs/operations/runbook.md explains each cause. */
type IgnoredCause = SignedRefusal | "no-key" | "other-tenant" | "old-version";

interface ReaderContext {
  readonly clock: Clock;
  readonly cache: ValidationCache;
  readonly coverage: Coverage;
  readonly tenantIds: readonly string[];
  readonly counters: ValidationCounters;
  /** Called with each entry that a signed session has filled. */
  readonly onEntry: (entry: SourceEntry, reply: ValidationReply) => void;
}

/** Fills the cache from signed sessions, and never returns a result itself (P-163). */
export class SignedSessionReader {
  readonly #context: ReaderContext;
  #keys: readonly SignedSessionKey[] = [];
  #readers: readonly NamedReader[] = [];

  constructor(context: ReaderContext) {
    this.#context = context;
  }

  /** Offers a call's signed session to the cache. Returns true if another lookup may now hit. */
  fill(input: ValidationInput): boolean {
    const { cache, clock, counters } = this.#context;
    if (input.signedSession === undefined) return false;
    // Without this, every call during an outage would verify a signature in vain.
    const entry = cache.coveredEntry(input, instantOf(clock));
    if (entry !== undefined && entry.snapshot.session.version >= input.versionHint) return false;
    const cause = this.#insert(input, input.signedSession);
    if (cause === undefined) counters.signedSessionsUsed += 1;
    else countOne(counters.signedSessionsIgnored, cause);
    // A newer entry stays, and the token may now use it.
    return cause === undefined || cause === "newer-answer";
  }

  #insert(input: ValidationInput, text: string): IgnoredCause | undefined {
    const { cache, clock, coverage, tenantIds, onEntry } = this.#context;
    const opened = decodeSignedSession(text, input.digest, this.#listedReaders());
    if (typeof opened === "string") return opened;
    const { session } = opened.reply;
    if (session === undefined) return "malformed";
    const { tenantId } = session;
    if (isOtherTenant(input, tenantId) || !isServed(tenantIds, tenantId)) return "other-tenant";
    if (!coverage.includes(tenantId)) return "other-tenant";
    if (session.version < input.versionHint) return "old-version";
    passProofOn(cache.findById(input.sessionId)?.snapshot.session, opened.reply);
    const result = cache.cacheSigned(input, opened, instantOf(clock));
    if (typeof result === "string") return result;
    onEntry(result, opened.reply);
    return undefined;
  }

  /** A key is used only while the latest Sync lists it (P-162). */
  #listedReaders(): readonly NamedReader[] {
    const { listedKeys } = this.#context.cache;
    const { keys } = listedKeys.signedSessionKeys;
    if (keys !== this.#keys) [this.#keys, this.#readers] = [keys, importReaders(keys)];
    return this.#readers.filter(({ name }) => listedKeys.includes(name));
  }
}
