import { SessionAuthorityError } from "../base/errors.js";
import type { AttributeVersion, ImportOutcome, Session } from "../base/session.js";
import { sessionIdOfRecoveryToken, sessionIdOf, Token, type TokenLike } from "../base/token.js";
import { readArgument, readOptions } from "../options/read-options.js";
import { unsupported } from "../transport/custom-transport.js";
import { hasExpectedOwner, sessionNotFound } from "../transport/owned-session.js";
import type {
  CallOptions,
  CreateCall,
  CreateReply,
  ForeignCall,
  GetCall,
  LifetimeCall,
  RecoverReply,
} from "../transport/transport.js";
import { afterCreate, afterRecover, afterRevokeImported, afterRotate } from "./cache-updates.js";
import type {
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
  WithMaps,
} from "./mutation-options.js";
import type {
  CreatedSession,
  Exchange,
  Recovery,
  Rotation,
  SessionLookup,
  SessionPage,
  UpdatedSession,
} from "./mutation-results.js";
import {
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
} from "./mutation-schemas.js";
import { ownerToCreate } from "./owner.js";
import {
  readDevice,
  readForeignId,
  readRotation,
  readSessionId,
  readSubject,
  readToken,
} from "./read-arguments.js";
import { Revocations } from "./revocations.js";
import { findIgnored, ignoredOption, readSessionData, toMap } from "./session-data.js";
import type { TenantCalls } from "./tenant-calls.js";

const STILL_LIVE_REASON = "session-still-live";

/** The calls that create, change, recover and read sessions. */
export class Mutations {
  readonly #calls: TenantCalls;

  constructor(calls: TenantCalls) {
    this.#calls = calls;
  }

  async create(input: WithMaps<CreateOptions>): Promise<CreatedSession> {
    const options = readOptions(input, CREATE);
    const call = this.#createCall(options);
    const reply = await this.#calls.transport.create(call, this.#calls.callOptions(options));
    this.#calls.apply(afterCreate(reply));
    const { privateAttributes = new Map(), provider } = call;
    await this.#revokeIfOptionIgnored(
      findIgnored({ privateAttributes, provider }, reply),
      reply.token,
    );
    return createdSession(reply);
  }

  async importSession(id: string, input: WithMaps<ImportOptions>): Promise<ImportOutcome> {
    const foreignId = readForeignId(id);
    const options = readOptions(input, IMPORT);
    const { transport } = this.#calls;
    if (transport.importSession === undefined) throw unsupported("importSession");
    const call = { ...this.#createCall(options), foreignId };
    return await transport.importSession(call, this.#calls.callOptions(options));
  }

  async get(id: string, input: GetOptions): Promise<Session> {
    const [call, options] = this.#getCall(id, input);
    const session = await this.#calls.transport.get(call, options);
    // An older authority ignores the owner condition, so check it here too.
    if (!hasExpectedOwner(session, call)) throw sessionNotFound(call.sessionId);
    return session;
  }

  async history(id: string, input: GetOptions): Promise<readonly AttributeVersion[]> {
    return await this.#calls.transport.history(...this.#getCall(id, input));
  }

  async getPrivate(id: string, input: GetOptions): Promise<ReadonlyMap<string, string>> {
    const { transport } = this.#calls;
    if (transport.getPrivate === undefined) throw unsupported("getPrivate");
    return await transport.getPrivate(...this.#getCall(id, input));
  }

  async list(subjectInput: string, input: ListOptions): Promise<SessionPage> {
    const subject = readSubject(subjectInput);
    const options = readOptions(input, LIST);
    const { deviceId } = options;
    const { sessions, nextPageToken } = await this.#calls.transport.list(
      {
        tenantId: this.#calls.options.tenantId,
        subject,
        deviceId: deviceId ?? "",
        pageSize: options.pageSize ?? 0,
        pageToken: options.pageToken ?? "",
      },
      this.#calls.callOptions(options),
    );
    return {
      // An older authority ignores `deviceId`, so filter here too.
      sessions: sessions.filter(({ device }) => deviceId === undefined || device.id === deviceId),
      nextPageToken: nextPageToken === "" ? undefined : nextPageToken,
    };
  }

  async lookup(name: string, input: LookupOptions): Promise<SessionLookup> {
    const call = {
      tenantId: this.#calls.options.tenantId,
      label: readArgument(name, "label", label),
    };
    const options = readOptions(input, LOOKUP);
    const { clientId = "" } = options;
    const { transport } = this.#calls;
    if (transport.lookup === undefined) throw unsupported("lookup");
    return await transport.lookup({ ...call, clientId }, this.#calls.callOptions(options));
  }

  async update(id: string, input: WithMaps<UpdateOptions>): Promise<UpdatedSession> {
    const options = readOptions(input, UPDATE);
    const sessionId = readSessionId(id);
    this.#calls.warnIfUndefined(options, "expectedVersion");
    const setPrivate = toMap(options.setPrivate);
    const { removePrivate = [] } = options;
    const call = this.#calls.transport.update(
      {
        ...this.#calls.owner(options),
        sessionId,
        set: toMap(options.set),
        remove: options.remove ?? [],
        setPrivate,
        removePrivate,
        idleTimeoutMs: options.idleTimeoutMs,
        expectedVersion: options.expectedVersion,
        invalidateCaches: options.invalidateCaches ?? false,
        requestId: this.#calls.requestId(options),
      },
      this.#calls.callOptions(options),
    );
    const reply = await this.#calls.invalidateIfUncertain(call, { kind: "uncertain", sessionId });
    const { session, revision, idleTimeoutMs } = reply;
    this.#calls.apply([
      revision === undefined
        ? { kind: "uncertain", sessionId }
        : { kind: "changed", sessionId, revision },
    ]);
    if (setPrivate.size + removePrivate.length > 0 && reply.privateApplied !== true) {
      throw ignoredOption("private attributes", "only the other attributes were changed");
    }
    return { session, revision, ...(idleTimeoutMs !== undefined && { idleTimeoutMs }) };
  }

  async rotate(token: TokenLike, input: RotateOptions): Promise<Rotation> {
    const text = readToken(token);
    const options = readRotation(input);
    const sessionId = sessionIdOf(text);
    if (sessionId === undefined) return { kind: "invalid", outcome: "malformed" };
    const data = { ...readSessionData(options), removeAttributes: options.removeAttributes ?? [] };
    const call = this.#calls.transport.rotate(
      {
        tenantId: this.#calls.options.tenantId,
        token: text,
        trigger: options.trigger,
        bindSubject: options.bindSubject ?? "",
        aal: options.aal ?? 0,
        amr: options.amr ?? [],
        authenticatedAtMs: options.authenticatedAtMs,
        requestId: this.#calls.requestId(options),
        policy: options.policy ?? "",
        device: options.device && readDevice(options.device),
        ...data,
        ...lifetimeOf(options),
      },
      this.#calls.callOptions(options),
    );
    const reply = await this.#calls.invalidateIfUncertain(call, { kind: "uncertain", sessionId });
    this.#calls.apply(afterRotate(sessionId, reply));
    const { outcome, session, ended } = reply;
    if (outcome !== "valid") {
      return { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) };
    }
    if (session === undefined) return { kind: "invalid", outcome: "not-found" };
    await this.#revokeIfOptionIgnored(findIgnored(data, { ...reply, session }), reply.token);
    return {
      kind: "rotated",
      session,
      token: new Token(reply.token),
      recoveryToken: optionalToken(reply.recoveryToken),
      previousValidForMs: reply.previousValidForMs,
      revision: reply.revision,
    };
  }

  async recover(token: TokenLike, input: RecoverOptions): Promise<Recovery> {
    const recoveryToken = readToken(token);
    const options = readOptions(input, RECOVER);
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
      const pending = this.#calls.transport.recover(call, this.#calls.callOptions(options));
      reply = await this.#calls.invalidateIfUncertain(pending, { kind: "uncertain", sessionId });
    } catch (thrown) {
      // This is not an error: a browser may have lost the token of a session that is still live.
      const isLive = thrown instanceof SessionAuthorityError && thrown.reason === STILL_LIVE_REASON;
      if (isLive) return { kind: "live" };
      throw thrown;
    }
    this.#calls.apply(afterRecover(sessionId, reply));
    const { outcome, session, ended } = reply;
    if (outcome !== "valid") {
      return { kind: "invalid", outcome, ...(ended === undefined ? {} : { ended }) };
    }
    if (session === undefined) return { kind: "invalid", outcome: "not-found" };
    const { restoredVersion } = reply;
    const restored = restoredVersion === undefined ? {} : { restoredVersion };
    return { kind: "recovered", ...restored, ...createdSession({ ...reply, session }) };
  }

  async exchange(id: string, input: ExchangeOptions): Promise<Exchange> {
    const call = this.#importedSessionCall(readForeignId(id), readOptions(input, EXCHANGE));
    const reply = await this.#calls.transport.exchange(...call);
    if (reply === undefined) return { kind: "invalid", outcome: "not-found" };
    this.#calls.apply(afterRotate(reply.sessionId, reply));
    const { session, ended } = reply;
    if (reply.outcome !== "valid" || session === undefined) {
      const outcome = reply.outcome === "valid" ? "not-found" : reply.outcome;
      return { kind: "invalid", outcome, ...(ended && { ended }) };
    }
    const recoveryToken = optionalToken(reply.recoveryToken);
    return { kind: "exchanged", session, token: new Token(reply.token), recoveryToken };
  }

  async revokeImported(id: string, input: RequestOptions): Promise<{ found: boolean }> {
    const call = this.#importedSessionCall(readForeignId(id), readOptions(input, REVOKE_IMPORTED));
    const reply = await this.#calls.transport.revokeImported(...call);
    if (reply !== undefined) this.#calls.apply(afterRevokeImported(reply.sessionId, reply));
    return { found: reply?.found ?? false };
  }

  /** Ends a new session that lacks some of its data, so that no user is logged in without it. */
  async #revokeIfOptionIgnored(option: string | undefined, token: string): Promise<void> {
    if (option === undefined) return;
    // This only frees the session early. Its token is never returned, so it cannot be used.
    await Promise.allSettled([
      new Revocations(this.#calls, { effectiveWithinMs: 0 }).revoke({ token }, {}),
    ]);
    throw ignoredOption(option, "the new session was discarded");
  }

  #createCall(options: WithMaps<CreateOptions>): CreateCall {
    const { tenantId, clientName, instanceId, randomness } = this.#calls.options;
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
      ...readSessionData(options),
      actor: options.actor ?? "",
      requestId: this.#calls.requestId(options),
      retrySecret: randomness.secret(),
      ...lifetimeOf(options),
    };
  }

  #getCall(id: string, input: GetOptions): [GetCall, CallOptions] {
    const options = readOptions(input, GET);
    const { keys, prefix } = options;
    const call = { sessionId: readSessionId(id), ...this.#calls.owner(options), keys, prefix };
    return [call, this.#calls.callOptions(options)];
  }

  #importedSessionCall(foreignId: string, options: ExchangeOptions): [ForeignCall, CallOptions] {
    const { tenantId } = this.#calls.options;
    const requestId = this.#calls.requestId(options);
    const harmlessIfLateField = options.harmlessIfLate === true && { harmlessIfLate: true };
    return [
      { tenantId, foreignId, requestId, ...harmlessIfLateField },
      this.#calls.callOptions(options),
    ];
  }
}

function lifetimeOf({
  maxIdleTimeoutMs,
  // An older authority ignores the ceiling, so it must get it as the timeout.
  idleTimeoutMs = maxIdleTimeoutMs,
  absoluteTimeoutMs,
  notAfterMs,
}: LifetimeOptions): LifetimeCall {
  return { idleTimeoutMs, maxIdleTimeoutMs, absoluteTimeoutMs, notAfterMs };
}

function createdSession(reply: CreateReply): CreatedSession {
  return {
    session: reply.session,
    token: new Token(reply.token),
    recoveryToken: optionalToken(reply.recoveryToken),
    evicted: reply.evicted,
    revision: reply.revision,
  };
}

function optionalToken(text: string): Token | undefined {
  return text === "" ? undefined : new Token(text);
}
