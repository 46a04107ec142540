import { toSessionAuthorityError } from "../base/errors.ts";
import { instantOf } from "../base/instant.ts";
import type { LogChanges } from "../cache/log-follower.ts";
import type { OwnMutation } from "../cache/mutation-applier.ts";
import type { ValidationCache } from "../cache/validation-cache.ts";
import type { ResolvedOptions } from "../options/client-options.ts";
import type { CacheSynchronizer } from "../sync/cache-synchronizer.ts";
import type { CallOptions, GetCall, Transport } from "../transport/transport.ts";
import type { Validator } from "../validation/validator.ts";
import type { RequestOptions } from "./mutation-options.ts";
import { expectedOwner, type OwnerCondition } from "./owner.ts";

/** The client's options, plus the tenant that the calls are for. */
type TenantOptions = ResolvedOptions & { readonly tenantId: string };

interface TenantCallContext {
  readonly options: TenantOptions;
  readonly transport: Transport;
  readonly cache: ValidationCache;
  readonly synchronizer: CacheSynchronizer;
  readonly validator: Pick<Validator, "beginCarried">;
  readonly onChanges: (changes: LogChanges) => void;
  /** The options that the client has already logged a warning about. */
  readonly warned: Set<string>;
}

/**
 * Shared logic for the calls that read and change sessions. It updates the cache before a call's
 * promise settles, so a caller that awaited a revocation never sees that session as valid again,
 * even if the watch stream is down.
 */
export class TenantCalls {
  readonly options: TenantOptions;
  readonly transport: Transport;
  readonly synchronizer: CacheSynchronizer;
  readonly validator: TenantCallContext["validator"];
  readonly #cache: ValidationCache;
  readonly #onChanges: (changes: LogChanges) => void;
  readonly #warned: Set<string>;

  constructor(context: TenantCallContext) {
    const { options, transport, synchronizer, validator, cache, onChanges, warned } = context;
    this.validator = validator;
    this.options = options;
    this.transport = transport;
    this.synchronizer = synchronizer;
    this.#cache = cache;
    this.#onChanges = onChanges;
    this.#warned = warned;
  }

  /** Applies a call's effects to the cache, and notifies followers and listeners. */
  apply(mutations: readonly OwnMutation[]): void {
    const { tenantId, clock } = this.options;
    for (const mutation of mutations) {
      const withTenant = mutation.kind === "revoked" ? { ...mutation, tenantId } : mutation;
      this.#onChanges(this.#cache.applyOwnMutation(withTenant, instantOf(clock)));
    }
  }

  /**
   * Awaits a call. If it fails with an unknown outcome, applies `mutation` in case it took effect.
   * It does so after a version conflict too, because a retry from an outdated entry would fail again.
   */
  async invalidateIfUncertain<T>(call: Promise<T>, mutation: OwnMutation): Promise<T> {
    try {
      return await call;
    } catch (thrown) {
      const error = toSessionAuthorityError(thrown);
      if (error.applied === "unknown" || error.reason === "version-conflict")
        this.apply([mutation]);
      throw error;
    }
  }

  /**
   * Returns the caller's request id, or a new one if it is empty: the SDK's retries need one to be
   * idempotent.
   */
  requestId({ requestId = "" }: RequestOptions): string {
    return requestId === "" ? this.options.randomness.requestId() : requestId;
  }

  /** Warns about an option, once per client. */
  warnOnce(option: string, message: string): void {
    if (this.#warned.has(option)) return;
    this.#warned.add(option);
    this.options.logger?.warn(message, { option });
  }

  /** Returns a call's deadline and signal. `waitMs` is added to the client's default deadline. */
  callOptions({ deadlineMs, signal }: RequestOptions, waitMs = 0): CallOptions {
    return { deadlineMs: deadlineMs ?? this.options.deadlineMs + waitMs, signal };
  }

  owner(options: OwnerCondition): Pick<GetCall, "tenantId" | "subject"> {
    return { tenantId: this.options.tenantId, subject: expectedOwner(options) };
  }
}
