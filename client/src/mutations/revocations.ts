import { toSessionAuthorityError } from "../base/errors.ts";
import type { Revision } from "../base/revision.ts";
import type { ProviderLogin, SessionEnd } from "../base/session.ts";
import { readArgument, readOptions } from "../options/read-options.ts";
import type { CallOptions, RevocationWords } from "../transport/transport.ts";
import {
  updatesAfterRevoke,
  updatesAfterRevokeProvider,
  updatesAfterRevokeSubject,
  updatesAfterRevokeTenant,
} from "./cache-updates.ts";
import type {
  RevokeOptions,
  RevokeProviderOptions,
  RevokeSubjectOptions,
  RevokeTarget,
  RevokeTenantOptions,
  UpdateSubjectOptions,
} from "./mutation-options.ts";
import type {
  ProviderRevocation,
  Revocation,
  SubjectRevocation,
  SubjectUpdate,
  TenantRevocation,
} from "./mutation-results.ts";
import {
  providerClaims,
  REVOKE,
  REVOKE_PROVIDER,
  REVOKE_SUBJECT,
  REVOKE_TENANT,
  UPDATE_SUBJECT,
} from "./mutation-schemas.ts";
import { OwnCalls } from "./own-calls.ts";
import { readScope, readSubject, readTarget } from "./read-arguments.ts";
import { toMap } from "./session-data.ts";
import type { TenantCalls } from "./tenant-calls.ts";

/**
 * How long a replaced Redis primary may keep responding after a failover, in ms, with the Redis
 * settings that the documentation requires.
 */
const REPLACED_PRIMARY_MS = 5_000;

/** The default time for changing a subject's sessions, in ms. A subject can have many thousands. */
const SUBJECT_UPDATE_MS = 30_000;

/** The result of revoking a malformed token, which is not sent. */
const NOTHING_FOUND: Revocation = {
  found: false,
  alreadyRevoked: false,
  revision: undefined,
  achieved: "committed",
  effectiveWithinMs: 0,
};

/**
 * The propagation time that the client has learned from earlier revocations, shared by all its
 * tenants.
 */
export interface ObservedDelay {
  /**
   * The longest time that the authority has reported for a revocation to reach every cache, in ms.
   */
  effectiveWithinMs: number;
}

/** The calls that end sessions, or withdraw their attributes, and can wait for all caches. */
export class Revocations {
  readonly #calls: TenantCalls;
  readonly #observed: ObservedDelay;

  constructor(calls: TenantCalls, observed: ObservedDelay) {
    this.#calls = calls;
    this.#observed = observed;
  }

  async revoke(target: RevokeTarget, input: RevokeOptions): Promise<Revocation> {
    const options = readOptions(input, REVOKE);
    const resolved = readTarget(target);
    if (resolved === undefined) return NOTHING_FOUND;
    const fields = this.#commonFields(options);
    const own = OwnCalls.current;
    const mayContinue = fields.reason === "replaced" || fields.reason === "user-logout";
    if (resolved.target.kind === "token" && mayContinue) own?.recordEnd(resolved.sessionId);
    const ownPredecessorId = own?.predecessorFor(resolved.sessionId);
    const call = this.#trackPropagation(
      this.#calls.transport.revoke(
        { target: resolved.target, ownPredecessorId, ...this.#calls.owner(options), ...fields },
        this.#callOptions(options),
      ),
    );
    const reply = await this.#calls.invalidateIfUncertain(call, {
      kind: "uncertain",
      sessionId: resolved.sessionId,
    });
    this.#calls.apply(updatesAfterRevoke(resolved.sessionId, reply, endOf(fields)));
    return reply;
  }

  async revokeSubject(
    subjectInput: unknown,
    input: RevokeSubjectOptions,
  ): Promise<SubjectRevocation> {
    const subject = readSubject(subjectInput);
    const options = readOptions(input, REVOKE_SUBJECT);
    if ("exceptSessionId" in options && options.exceptSessionId === undefined) {
      this.#calls.warnOnce(
        "exceptSessionId",
        "exceptSessionId is undefined, so revokeSubject exempts no session; omit it if that is intended",
      );
    }
    const { tenantId } = this.#calls.options;
    const call = {
      tenantId,
      subject,
      scope: readScope(options),
      ...this.#commonFields(options),
    };
    const sent = this.#trackPropagation(
      this.#calls.transport.revokeSubject(call, this.#callOptions(options)),
    );
    this.#recordGroupCall(sent.then(revisionsOf), { subject });
    const reply = await this.#calls.invalidateIfUncertain(sent, {
      kind: "subject-uncertain",
      tenantId,
      subject,
      revision: undefined,
    });
    this.#calls.apply(updatesAfterRevokeSubject(call, reply));
    return reply;
  }

  async updateSubject(subjectInput: unknown, input: UpdateSubjectOptions): Promise<SubjectUpdate> {
    const owner = { tenantId: this.#calls.options.tenantId, subject: readSubject(subjectInput) };
    const options = readOptions(input, UPDATE_SUBJECT);
    const { propagation, requestId } = this.#commonFields(options);
    const change = { set: toMap(options.set), remove: options.remove ?? [] };
    const call = { ...owner, ...change, propagation, requestId };
    const sent = this.#calls.transport.updateSubject(
      call,
      this.#callOptions(options, SUBJECT_UPDATE_MS),
    );
    this.#recordGroupCall(sent.then(revisionsOf), owner);
    const reply = await this.#calls.invalidateIfUncertain(
      this.#trackPropagation(sent).catch(explainPartialUpdate),
      { kind: "subject-uncertain", ...owner, revision: undefined },
    );
    this.#calls.apply([{ kind: "subject-uncertain", ...owner, revision: reply.revision }]);
    return reply;
  }

  async revokeProvider(
    claims: ProviderLogin,
    input: RevokeProviderOptions,
  ): Promise<ProviderRevocation> {
    const logout = readArgument(claims, "logout", providerClaims);
    const options = readOptions(input, REVOKE_PROVIDER);
    const { tenantId } = this.#calls.options;
    const call = { tenantId, logout, ...this.#commonFields(options) };
    // If the outcome is unknown, so are the sessions. Their events arrive through the log.
    const revoked = await this.#calls.transport.revokeProvider(call, this.#callOptions(options));
    this.#calls.apply(updatesAfterRevokeProvider(revoked));
    return { sessionIds: revoked.map(({ sessionId }) => sessionId) };
  }

  async revokeTenant(input: RevokeTenantOptions): Promise<TenantRevocation> {
    const options = readOptions(input, REVOKE_TENANT);
    const { tenantId } = this.#calls.options;
    const call = {
      tenantId,
      clientId: options.clientId ?? "",
      createdBeforeMs: options.createdBeforeMs,
      dryRun: options.dryRun ?? false,
      ...this.#commonFields(options),
    };
    const sent = this.#trackPropagation(
      this.#calls.transport.revokeTenant(call, this.#callOptions(options)),
    );
    if (!call.dryRun) this.#recordGroupCall(sent.then(({ revisions }) => revisions));
    const reply = await this.#calls.invalidateIfUncertain(sent, {
      kind: "tenant-uncertain",
      tenantId,
      revisions: [],
    });
    this.#calls.apply(updatesAfterRevokeTenant(call, reply));
    return reply;
  }

  /** Keeps a call from refusing the login of its own handler, or any login that begins after it. */
  #recordGroupCall(sent: Promise<readonly Revision[]>, target?: { subject: string }): void {
    const revisions = sent.then(
      (written) => {
        this.#calls.synchronizer.knownPosition.recordWritten(written);
        return written;
      },
      () => [],
    );
    OwnCalls.record({ ...target, revisions });
  }

  /**
   * Awaits a revocation and records its propagation time, which extends later `everywhere`
   * deadlines.
   */
  async #trackPropagation<T extends { readonly effectiveWithinMs: number }>(
    call: Promise<T>,
  ): Promise<T> {
    const { clock } = this.#calls.options;
    const sentMs = clock.monotonicMs();
    const reply = await call;
    const { effectiveWithinMs } = reply;
    if (effectiveWithinMs > 0 && Number.isFinite(effectiveWithinMs)) {
      const withinMs = clock.monotonicMs() - sentMs + effectiveWithinMs;
      this.#observed.effectiveWithinMs = Math.max(withinMs, this.#observed.effectiveWithinMs);
    }
    return reply;
  }

  #callOptions(options: RevokeOptions, workMs = 0): CallOptions {
    if (options.propagation !== "everywhere") return this.#calls.callOptions(options, workMs);
    // Allow time for the authority to wait until all leases have expired and a replaced Redis
    // primary has stopped responding.
    const boundMs = 2 * this.#calls.synchronizer.boundMs + REPLACED_PRIMARY_MS;
    return this.#calls.callOptions(
      options,
      workMs + Math.max(boundMs, this.#observed.effectiveWithinMs),
    );
  }

  #commonFields(options: RevokeOptions): RevocationWords {
    return {
      reason: options.reason ?? "unspecified",
      initiatingEntity: options.initiatingEntity ?? "unspecified",
      reasonAdmin: options.reasonAdmin ?? "",
      reasonUser: options.reasonUser ?? "",
      propagation: options.propagation ?? "committed",
      requestId: this.#calls.requestId(options),
    };
  }
}

function revisionsOf({ revision }: { readonly revision: Revision | undefined }): Revision[] {
  return revision === undefined ? [] : [revision];
}

/** Adds the remedies to the timeout of an `updateSubject`, and throws it. */
function explainPartialUpdate(thrown: unknown): never {
  const error = toSessionAuthorityError(thrown);
  if (error.reason === "timeout" && error.applied === "unknown") {
    error.message +=
      "; some sessions may lack the change. A retry continues only if both calls have the same " +
      "requestId. Otherwise retry with a longer deadlineMs, or call revokeSubject";
  }
  throw error;
}

function endOf(fields: RevocationWords): SessionEnd {
  return {
    reason: fields.reason,
    atMs: undefined,
    initiatingEntity: fields.initiatingEntity,
    reasonUser: fields.reasonUser,
  };
}
