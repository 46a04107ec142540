import { SessionAuthorityError } from "./base/errors.js";
import type { RevocationEvent } from "./base/event.js";
import type { AttributeVersion, Session } from "./base/session.js";
import { Token, type TokenLike } from "./base/token.js";
import { ClientCore } from "./client-core.js";
import type { EndedSession } from "./following/ended-session.js";
import type { Follow } from "./following/followers.js";
import type {
  CreateOptions,
  GetOptions,
  ListOptions,
  RecoverOptions,
  RequestOptions,
  RevokeOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RevokeTarget,
  RotateOptions,
  UpdateOptions,
} from "./mutating/mutation-options.js";
import type {
  CreatedSession,
  Exchange,
  Recovery,
  Revocation,
  Rotation,
  SessionPage,
  SubjectRevocation,
  TenantRevocation,
  UpdatedSession,
} from "./mutating/mutation-results.js";
import { Mutations } from "./mutating/mutations.js";
import type { OwnCalls } from "./mutating/own-calls.js";
import { Revocations } from "./mutating/revocations.js";
import { resolveOptions, type SessionClientOptions } from "./options/client-options.js";
import { callable, name } from "./options/kinds.js";
import { readArgument, readOptions } from "./options/read-options.js";
import { READY, type ReadyOptions } from "./options/ready-options.js";
import { chooseTenant, isServed } from "./options/tenant-choice.js";
import type { ClientStatus } from "./reporting/client-status.js";
import type { ValidateOptions } from "./validating/validate-options.js";
import type { TenantScope } from "./validating/validation-input.js";
import type { Validation } from "./validating/validation.js";

/**
 * A client for the sessions of one tenant, or of several. With several, a call that does not say
 * which is an `InvalidArgumentError`.
 *
 * It connects when it is first used. The methods that return a promise never
 * throw before they return it. Those that change or read sessions reject with a
 * `SessionAuthorityError` and nothing else, except for arguments that no program
 * should pass: those are an `InvalidArgumentError`, which names the option and never
 * shows a value.
 */
export interface SessionClient extends AsyncDisposable {
  /**
   * Validates a token: from memory if that keeps the promise, otherwise by asking
   * the authority. Every failure is an answer, of kind `unavailable`. Without a
   * token (undefined, null or empty) the answer is `no-token`; what cannot be a token,
   * whatever it is, is `malformed`. Then the authority is not asked.
   */
  validate(token: TokenLike | null | undefined, options?: ValidateOptions): Promise<Validation>;
  /** Validates a token of whichever tenant of this client: `session.tenantId` says whose it is. */
  validateAnyTenant(
    token: TokenLike | null | undefined,
    options?: Omit<ValidateOptions, "tenantId">,
  ): Promise<Validation>;
  /** Validates from memory, at once; `undefined` if the authority has to be asked. */
  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined;
  /** Creates a session. A lost call is repeated with the same request id and secret. */
  create(options?: CreateOptions): Promise<CreatedSession>;
  /** Reads a session of the tenant, live or ended, from the authority. */
  get(sessionId: string, options?: GetOptions): Promise<Session>;
  /** Reads the attributes before the last updates, newest first, where the policy keeps them. */
  history(sessionId: string, options?: GetOptions): Promise<readonly AttributeVersion[]>;
  /** Lists a subject's live sessions, oldest first, from the authority. */
  list(subject: string, options?: ListOptions): Promise<SessionPage>;
  /** Changes the attributes of a live session of the tenant. */
  update(sessionId: string, options: UpdateOptions): Promise<UpdatedSession>;
  /** Replaces a token. If it may not be replaced, that is an answer and no error. */
  rotate(token: TokenLike, options: RotateOptions): Promise<Rotation>;
  /** Continues a session that ended by idleness as a new one, once. A refusal is an answer. */
  recover(recoveryToken: TokenLike, options?: RecoverOptions): Promise<Recovery>;
  /** Exchanges the old id of an imported session for its first token. A refusal is an answer. */
  exchange(foreignId: string, options?: RequestOptions): Promise<Exchange>;
  /** Passes on a logout in the store that sessions are imported from, by the old id. */
  revokeImported(foreignId: string, options?: RequestOptions): Promise<Pick<Revocation, "found">>;
  /** Ends one session of the tenant. When it resolves, this client no longer accepts it. */
  revoke(target: RevokeTarget, options?: RevokeOptions): Promise<Revocation>;
  /** Ends a subject's sessions: all, all but one, or those of one device. */
  revokeSubject(subject: string, options?: RevokeSubjectOptions): Promise<SubjectRevocation>;
  /** Ends the sessions of the tenant: all, or those of one client or before an instant. */
  revokeTenant(options?: RevokeTenantOptions): Promise<TenantRevocation>;
  /** Follows a session for as long as a connection lives. */
  follow(token: TokenLike | null | undefined): Follow;
  /**
   * Resolves once memory may be trusted. Nobody has to wait: until then the authority is asked.
   * Rejects where the cause does not heal by itself: a caller who is not known or not allowed, a
   * certificate that is refused, an address that is none.
   */
  ready(options?: ReadyOptions): Promise<void>;
  /** Calls `listener` with each revocation this client learns of. Returns the function to stop that. */
  onRevoked(listener: (event: RevocationEvent) => void): () => void;
  /**
   * Calls `listener` once when a session ends that this client has found valid: it was revoked,
   * replaced, or has expired beyond recovery. Returns the function to stop that.
   */
  onEnded(listener: (ended: EndedSession) => void): () => void;
  /**
   * Returns the calls for one tenant. It opens nothing, so it may be called for each request.
   * Throws `InvalidArgumentError` for a tenant that this client was not made for.
   */
  tenant(tenantId: string): TenantSessions;
  /** Returns the state and counters of this client. */
  status(): ClientStatus;
  /** Reports the last uses, ends the stream and forgets everything. Calling it again does nothing. */
  close(): Promise<void>;
}

/** The calls of a client for one of its tenants. Listeners hear of that tenant alone. */
export type TenantSessions = Omit<
  SessionClient,
  "tenant" | "validateAnyTenant" | "status" | "close" | typeof Symbol.asyncDispose
>;

/**
 * Creates a client. It opens nothing before it is used. Throws `InvalidArgumentError` if an
 * option is of the wrong kind or breaks its bound.
 */
export function createSessionClient(options: SessionClientOptions): SessionClient {
  const resolved = resolveOptions(options);
  return new AuthorityClient(new ClientCore(resolved), resolved.tenantIds);
}

/** The calls for all tenants of a core, or for one of them. */
class AuthorityClient implements SessionClient {
  readonly #core: ClientCore;
  readonly #scope: TenantScope;

  constructor(core: ClientCore, tenantIds: readonly string[]) {
    this.#core = core;
    this.#scope = { tenantIds };
  }

  /** The ground of a call for the only tenant. Throws where there are several. */
  get #calls(): OwnCalls {
    return this.#core.callsOf(chooseTenant(this.#scope.tenantIds));
  }

  get #mutations(): Mutations {
    return new Mutations(this.#calls);
  }

  get #revocations(): Revocations {
    return new Revocations(this.#calls, this.#core.learnedWait);
  }

  tenant(tenantId: string): TenantSessions {
    const named = readArgument(tenantId, "tenantId", name);
    return new AuthorityClient(this.#core, [chooseTenant(this.#scope.tenantIds, named)]);
  }

  async validate(
    token: TokenLike | null | undefined,
    options?: ValidateOptions,
  ): Promise<Validation> {
    if (this.#core.isClosed) return { kind: "unavailable", reason: "closed" };
    this.#core.watch.start();
    const answered = this.#core.validator.answer(token, options, this.#scope);
    // Not `instanceof`: a service may have replaced the global Promise, as zone.js does.
    return ("validation" in answered ? answered : await answered).validation;
  }

  async validateAnyTenant(
    token: TokenLike | null | undefined,
    options?: ValidateOptions,
  ): Promise<Validation> {
    if (this.#core.isClosed) return { kind: "unavailable", reason: "closed" };
    this.#core.watch.start();
    const { tenantIds } = this.#scope;
    const scope = { tenantIds, isAny: tenantIds.length !== 1 };
    return (await this.#core.validator.answer(token, options, scope)).validation;
  }

  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined {
    if (this.#core.isClosed) return { kind: "unavailable", reason: "closed" };
    this.#core.watch.start();
    return this.#core.validator.recall(token, options, this.#scope)?.validation;
  }

  async create(options: CreateOptions = {}): Promise<CreatedSession> {
    return await this.#open(async () => await this.#mutations.create(options));
  }

  async get(sessionId: string, options: GetOptions = {}): Promise<Session> {
    return await this.#open(async () => await this.#mutations.get(sessionId, options));
  }

  async history(sessionId: string, options: GetOptions = {}): Promise<readonly AttributeVersion[]> {
    return await this.#open(async () => await this.#mutations.history(sessionId, options));
  }

  async list(subject: string, options: ListOptions = {}): Promise<SessionPage> {
    return await this.#open(async () => await this.#mutations.list(subject, options));
  }

  async update(sessionId: string, options: UpdateOptions): Promise<UpdatedSession> {
    return await this.#open(async () => await this.#mutations.update(sessionId, options));
  }

  async rotate(token: TokenLike, options: RotateOptions): Promise<Rotation> {
    return await this.#open(async () => await this.#mutations.rotate(token, options));
  }

  async recover(recoveryToken: TokenLike, options: RecoverOptions = {}): Promise<Recovery> {
    return await this.#open(async () => await this.#mutations.recover(recoveryToken, options));
  }

  async exchange(foreignId: string, options: RequestOptions = {}): Promise<Exchange> {
    return await this.#open(async () => await this.#mutations.exchange(foreignId, options));
  }

  async revokeImported(id: string, options: RequestOptions = {}): Promise<{ found: boolean }> {
    return await this.#open(async () => await this.#mutations.revokeImported(id, options));
  }

  async revoke(target: RevokeTarget, options: RevokeOptions = {}): Promise<Revocation> {
    return await this.#open(async () => await this.#revocations.revoke(target, options));
  }

  async revokeSubject(
    subject: string,
    options: RevokeSubjectOptions = {},
  ): Promise<SubjectRevocation> {
    return await this.#open(async () => await this.#revocations.revokeSubject(subject, options));
  }

  async revokeTenant(options: RevokeTenantOptions = {}): Promise<TenantRevocation> {
    return await this.#open(async () => await this.#revocations.revokeTenant(options));
  }

  follow(token: TokenLike | null | undefined): Follow {
    const tenantId = chooseTenant(this.#scope.tenantIds);
    this.#core.watch.start();
    return this.#core.followers.follow(Token.charactersOf(token) ?? token, tenantId);
  }

  async ready(given: ReadyOptions = {}): Promise<void> {
    const options = readOptions(given, READY);
    await this.#open(async () => {
      await this.#core.watch.ready(options.signal);
    });
  }

  onRevoked(listener: (event: RevocationEvent) => unknown): () => void {
    readArgument(listener, "listener", callable);
    this.#core.watch.start();
    return this.#core.revocationListeners.add((event) => {
      const isMeant = event.tenantId === "" || isServed(this.#scope.tenantIds, event.tenantId);
      return isMeant ? listener(event) : undefined;
    });
  }

  onEnded(listener: (ended: EndedSession) => unknown): () => void {
    readArgument(listener, "listener", callable);
    return this.#core.onEnded((ended) =>
      isServed(this.#scope.tenantIds, ended.session.tenantId) ? listener(ended) : undefined,
    );
  }

  status(): ClientStatus {
    return this.#core.status();
  }

  async close(): Promise<void> {
    await this.#core.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #open<T>(call: () => Promise<T>): Promise<T> {
    if (this.#core.isClosed) {
      throw new SessionAuthorityError({
        reason: "closed",
        applied: "no",
        message: "Cannot call the authority: the client has been closed",
      });
    }
    return await call();
  }
}
