import { SessionAuthorityError } from "../base/errors.ts";
import type { AttributeVersion, Session } from "../base/session.ts";
import { sessionIdOfRecoveryToken, sessionIdOf, Token, type TokenLike } from "../base/token.ts";
import { readArgument, readOptions } from "../options/read-options.ts";
import type {
  CallOptions,
  CreateCall,
  CreateReply,
  ForeignCall,
  GetCall,
  ImportReply,
  LifetimeCall,
  MoveCall,
  RecoverReply,
} from "../transport/transport.ts";
import { PRESENTED_TOKEN } from "../validation/validate-options.ts";
import {
  updatesAfterCreate,
  updatesAfterRecover,
  updatesAfterRevokeImported,
  updatesAfterRotate,
} from "./cache-updates.ts";
import type {
  BeginLoginOptions,
  CreateOptions,
  ExchangeOptions,
  GetOptions,
  ImportOptions,
  LifetimeOptions,
  ListOptions,
  LookupOptions,
  RecoverOptions,
  RequestOptions,
  RotateOptions,
  UpdateOptions,
} from "./mutation-options.ts";
import type {
  CreatedSession,
  Exchange,
  Recovery,
  Rotation,
  SessionLookup,
  SessionPage,
  UpdatedSession,
} from "./mutation-results.ts";
import {
  BEGIN_LOGIN,
  CREATE,
  EXCHANGE,
  REVOKE_IMPORTED,
  GET,
  IMPORT,
  label,
  LIST,
  LOOKUP,
  RECOVER,
  UPDATE,
} from "./mutation-schemas.ts";
import { ownerToCreate } from "./owner.ts";
import {
  readDevice,
  readForeignId,
  readRotation,
  readSessionId,
  readSubject,
  readToken,
} from "./read-arguments.ts";
import { readSessionData, toMap } from "./session-data.ts";
import type { TenantCalls } from "./tenant-calls.ts";

const STILL_LIVE_REASON = "session-still-live";

/** The calls that create, change, recover and read sessions. */
export class Mutations {
  readonly #calls: TenantCalls;

  constructor(calls: TenantCalls) {
    this.#calls = calls;
  }

  async beginLogin(rawOptions: BeginLoginOptions): Promise<string> {
    const options = this.#calls.callOptions(readOptions(rawOptions, BEGIN_LOGIN));
    return await this.#calls.transport.beginLogin(
      { tenantId: this.#calls.options.tenantId },
      options,
    );
  }

  async create(rawOptions: CreateOptions): Promise<CreatedSession> {
    const options = readOptions(rawOptions, CREATE);
    const call = this.#buildCreateCall(options);
    const reply = await this.#calls.transport.create(call, this.#calls.callOptions(options));
    this.#calls.apply(updatesAfterCreate(reply));
    return toCreatedSession(reply);
  }

  async importSession(
    rawForeignId: string,
    rawOptions: ImportOptions,
    move?: MoveCall,
  ): Promise<ImportReply> {
    const foreignId = readForeignId(rawForeignId);
    const options = readOptions(rawOptions, IMPORT);
    const call = { ...this.#buildCreateCall(options), foreignId, move };
    return await this.#calls.transport.importSession(call, this.#calls.callOptions(options));
  }

  async get(id: string, rawOptions: GetOptions): Promise<Session> {
    return await this.#calls.transport.get(...this.#buildGetCall(id, rawOptions));
  }

  async history(id: string, rawOptions: GetOptions): Promise<readonly AttributeVersion[]> {
    return await this.#calls.transport.history(...this.#buildGetCall(id, rawOptions));
  }

  async getPrivate(id: string, rawOptions: GetOptions): Promise<ReadonlyMap<string, string>> {
    return await this.#calls.transport.getPrivate(...this.#buildGetCall(id, rawOptions));
  }

  async list(rawSubject: unknown, rawOptions: ListOptions): Promise<SessionPage> {
    const subject = readSubject(rawSubject);
    const options = readOptions(rawOptions, LIST);
    const { sessions, nextPageToken } = await this.#calls.transport.list(
      {
        tenantId: this.#calls.options.tenantId,
        subject,
        deviceId: options.deviceId ?? "",
        pageSize: options.pageSize ?? 0,
        pageToken: options.pageToken ?? "",
      },
      this.#calls.callOptions(options),
    );
    return { sessions, nextPageToken: nextPageToken === "" ? undefined : nextPageToken };
  }

  async lookup(rawLabel: string, rawOptions: LookupOptions): Promise<SessionLookup> {
    const call = {
      tenantId: this.#calls.options.tenantId,
      label: readArgument(rawLabel, "label", label),
    };
    const options = readOptions(rawOptions, LOOKUP);
    const { clientId = "" } = options;
    return await this.#calls.transport.lookup(
      { ...call, clientId },
      this.#calls.callOptions(options),
    );
  }

  async update(
    id: string,
    rawOptions: UpdateOptions & { readonly [PRESENTED_TOKEN]?: string },
  ): Promise<UpdatedSession> {
    const options = readOptions(rawOptions, UPDATE);
    const sessionId = readSessionId(id);
    const { tenantId, subject } = this.#calls.owner(options);
    const carried = this.#calls.validator.beginCarried(
      tenantId,
      sessionId,
      rawOptions[PRESENTED_TOKEN],
    );
    const pendingReply = this.#calls.transport.update(
      {
        tenantId,
        subject,
        sessionId,
        set: toMap(options.set),
        remove: options.remove ?? [],
        setPrivate: toMap(options.setPrivate),
        removePrivate: options.removePrivate ?? [],
        idleTimeoutMs: options.idleTimeoutMs,
        expectedVersion: options.expectedVersion,
        baseVersion: options.baseVersion,
        invalidateCaches: options.invalidateCaches,
        requestId: this.#calls.requestId(options),
        ...carried?.fields,
      },
      this.#calls.callOptions(options),
    );
    const reply = await this.#calls.invalidateIfUncertain(pendingReply, {
      kind: "uncertain",
      sessionId,
      // A removal may be a logout or a demotion.
      keepsAccess: (options.remove ?? []).length === 0,
    });
    const { session, revision, idleTimeoutMs, validation } = reply;
    // Cache first, because the completed update would then disqualify its own validation (P-65).
    if (validation !== undefined) carried?.onResponse(validation);
    this.#calls.apply([
      revision === undefined
        ? { kind: "uncertain", sessionId }
        : { kind: "changed", sessionId, revision, validatedBy: carried?.sendSequence },
    ]);
    return { session, revision, ...(idleTimeoutMs !== undefined && { idleTimeoutMs }) };
  }

  async rotate(token: TokenLike, rawOptions: RotateOptions): Promise<Rotation> {
    const tokenString = readToken(token);
    const options = readRotation(rawOptions);
    const sessionId = sessionIdOf(tokenString);
    if (sessionId === undefined) return { kind: "invalid", outcome: "malformed" };
    const pendingReply = this.#calls.transport.rotate(
      {
        tenantId: this.#calls.options.tenantId,
        token: tokenString,
        trigger: options.trigger,
        bindSubject: options.bindSubject ?? "",
        aal: options.aal ?? 0,
        amr: options.amr ?? [],
        authenticatedAtMs: options.authenticatedAtMs,
        requestId: this.#calls.requestId(options),
        policy: options.policy ?? "",
        device: options.device && readDevice(options.device),
        ...readSessionData(options, this.#calls.callOptions(options)),
        removeAttributes: options.removeAttributes ?? [],
        ...lifetimeOf(options),
      },
      this.#calls.callOptions(options),
    );
    const reply = await this.#calls.invalidateIfUncertain(pendingReply, {
      kind: "uncertain",
      sessionId,
      keepsAccess: options.trigger === "periodic",
    });
    this.#calls.apply(updatesAfterRotate(sessionId, reply));
    const { outcome, session, ended } = reply;
    if (outcome !== "valid") {
      return { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) };
    }
    if (session === undefined) return { kind: "invalid", outcome: "not-found" };
    return {
      kind: "rotated",
      session,
      token: new Token(reply.token),
      recoveryToken: optionalToken(reply.recoveryToken),
      previousValidForMs: reply.previousValidForMs,
      revision: reply.revision,
    };
  }

  async recover(token: TokenLike, rawOptions: RecoverOptions): Promise<Recovery> {
    const recoveryToken = readToken(token);
    const options = readOptions(rawOptions, RECOVER);
    const sessionId = sessionIdOfRecoveryToken(recoveryToken);
    if (sessionId === undefined) return { kind: "invalid", outcome: "malformed" };
    const { tenantId } = this.#calls.options;
    const call = {
      tenantId,
      recoveryToken,
      requestId: this.#calls.requestId(options),
      restoreVersion: options.restoreVersion,
    };
    let reply: RecoverReply;
    try {
      const pendingReply = this.#calls.transport.recover(call, this.#calls.callOptions(options));
      reply = await this.#calls.invalidateIfUncertain(pendingReply, {
        kind: "uncertain",
        sessionId,
      });
    } catch (thrown) {
      // This is not an error: a browser may have lost the token of a session that is still live.
      const isSessionStillLive =
        thrown instanceof SessionAuthorityError && thrown.reason === STILL_LIVE_REASON;
      if (isSessionStillLive) return { kind: "live" };
      throw thrown;
    }
    this.#calls.apply(updatesAfterRecover(sessionId, reply));
    const { outcome, session, ended } = reply;
    if (outcome !== "valid") {
      return { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) };
    }
    if (session === undefined) return { kind: "invalid", outcome: "not-found" };
    const { restoredVersion } = reply;
    const restoredVersionField = restoredVersion === undefined ? {} : { restoredVersion };
    return {
      kind: "recovered",
      ...restoredVersionField,
      ...toCreatedSession({ ...reply, session }),
    };
  }

  async exchange(foreignId: string, rawOptions: ExchangeOptions): Promise<Exchange> {
    const callArguments = this.#buildImportedSessionCall(
      readForeignId(foreignId),
      readOptions(rawOptions, EXCHANGE),
    );
    const reply = await this.#calls.transport.exchange(...callArguments);
    if (reply === undefined) return { kind: "invalid", outcome: "not-found" };
    this.#calls.apply(updatesAfterRotate(reply.sessionId, reply));
    const { session, ended } = reply;
    if (reply.outcome !== "valid" || session === undefined) {
      const outcome = reply.outcome === "valid" ? "not-found" : reply.outcome;
      return { kind: "invalid", outcome, ...(ended && { ended }) };
    }
    const recoveryToken = optionalToken(reply.recoveryToken);
    return { kind: "exchanged", session, token: new Token(reply.token), recoveryToken };
  }

  async revokeImported(foreignId: string, rawOptions: RequestOptions): Promise<{ found: boolean }> {
    const callArguments = this.#buildImportedSessionCall(
      readForeignId(foreignId),
      readOptions(rawOptions, REVOKE_IMPORTED),
    );
    const reply = await this.#calls.transport.revokeImported(...callArguments);
    if (reply !== undefined) this.#calls.apply(updatesAfterRevokeImported(reply.sessionId, reply));
    return { found: reply?.found ?? false };
  }

  #buildCreateCall(options: CreateOptions): CreateCall {
    const { tenantId, clientName, instanceId, randomness } = this.#calls.options;
    const { predecessor } = options;
    return {
      tenantId,
      subject: ownerToCreate(options),
      policy: options.policy ?? "",
      clientId: options.clientId ?? "",
      device: readDevice(options.device),
      origin: options.origin ?? `${clientName}/${instanceId}`.slice(0, 128),
      aal: options.aal ?? 0,
      amr: options.amr ?? [],
      authenticatedAtMs: options.authenticatedAtMs,
      ...readSessionData(options, this.#calls.callOptions(options)),
      actor: options.actor ?? "",
      requestId: this.#calls.requestId(options),
      retrySecret: randomness.secret(),
      predecessor: predecessor && { ...predecessor, token: readToken(predecessor.token) },
      ...lifetimeOf(options),
    };
  }

  #buildGetCall(id: string, rawOptions: GetOptions): [GetCall, CallOptions] {
    const options = readOptions(rawOptions, GET);
    const { keys, prefix } = options;
    const call = { sessionId: readSessionId(id), ...this.#calls.owner(options), keys, prefix };
    return [call, this.#calls.callOptions(options)];
  }

  #buildImportedSessionCall(
    foreignId: string,
    options: ExchangeOptions,
  ): [ForeignCall, CallOptions] {
    const { tenantId } = this.#calls.options;
    const requestId = this.#calls.requestId(options);
    const harmlessIfLateField = options.harmlessIfLate === true && { harmlessIfLate: true };
    return [
      { tenantId, foreignId, requestId, ...harmlessIfLateField },
      this.#calls.callOptions(options),
    ];
  }
}

/**
 * The idle timeout defaults to its ceiling, as at the authority. It is part of the request's
 * digest, so every release must send the same value.
 */
function lifetimeOf({
  maxIdleTimeoutMs,
  idleTimeoutMs = maxIdleTimeoutMs,
  absoluteTimeoutMs,
  notAfterMs,
}: LifetimeOptions): LifetimeCall {
  return { idleTimeoutMs, maxIdleTimeoutMs, absoluteTimeoutMs, notAfterMs };
}

function toCreatedSession(reply: CreateReply): CreatedSession {
  return {
    session: reply.session,
    token: new Token(reply.token),
    recoveryToken: optionalToken(reply.recoveryToken),
    evicted: reply.evicted,
    revision: reply.revision,
  };
}

function optionalToken(tokenString: string): Token | undefined {
  return tokenString === "" ? undefined : new Token(tokenString);
}
