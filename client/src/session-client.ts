import { ARRIVALS } from "./base/arrival.ts";
import { type Awaitable, isPending } from "./base/awaitable.ts";
import { SessionAuthorityError } from "./base/errors.ts";
import type { RevocationEvent } from "./base/event.ts";
import type { AttributeVersion, ImportOutcome, ProviderLogin, Session } from "./base/session.ts";
import { Token, type TokenLike } from "./base/token.ts";
import { ClientCore } from "./client-core.ts";
import type { FollowOptions } from "./follow/attribute-listener.ts";
import type { EndedSession } from "./follow/expiry-tracker.ts";
import type { Follow } from "./follow/followers.ts";
import { MOVES, type Moves } from "./mutations/moves.ts";
import type {
  BeginLoginOptions,
  CreateOptions,
  ExchangeOptions,
  GetOptions,
  ImportOptions,
  ListOptions,
  LookupOptions,
  RecoverOptions,
  RequestOptions,
  RevokeOptions,
  RevokeProviderOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RevokeTarget,
  RotateOptions,
  UpdateOptions,
  UpdateSubjectOptions,
} from "./mutations/mutation-options.ts";
import type {
  CreatedSession,
  Exchange,
  ProviderRevocation,
  Recovery,
  Revocation,
  Rotation,
  SessionLookup,
  SessionPage,
  SubjectRevocation,
  SubjectUpdate,
  TenantRevocation,
  UpdatedSession,
} from "./mutations/mutation-results.ts";
import { Mutations } from "./mutations/mutations.ts";
import type { SubjectLike } from "./mutations/owner.ts";
import { Revocations } from "./mutations/revocations.ts";
import type { TenantCalls } from "./mutations/tenant-calls.ts";
import {
  READY,
  type ReadyOptions,
  type ResolvedOptions,
  resolveOptions,
  type SessionClientOptions,
} from "./options/client-options.ts";
import { callable, callback, name } from "./options/option-validators.ts";
import { readArgument, readOptions } from "./options/read-options.ts";
import { chooseTenant, isServed } from "./options/tenant-choice.ts";
import type { ClientStatus } from "./telemetry/client-status.ts";
import { type Network, openNetwork } from "./test-time/network.ts";
import type { DelegateOptions, Delegation } from "./validation/delegator.ts";
import { VALIDATE_BODIES, type ValidateOptions } from "./validation/validate-options.ts";
import { type AdapterCounter, COUNT } from "./validation/validation-counters.ts";
import type { TenantScope } from "./validation/validation-input.ts";
import type { Validation } from "./validation/validation.ts";
import type { ExpiredEvent, WatchEvent } from "./watch/watch-event.ts";
import {
  ON_REVOKED,
  type OnRevokedOptions,
  type WatchExpiriesOptions,
  type WatchOptions,
} from "./watch/watchers.ts";

/**
 * A client of the Coatcheck authority. It validates tokens from a local cache when possible, and
 * creates, changes and revokes sessions. Create one per process with {@link createSessionClient}.
 * It connects on first use and keeps the process alive until you call `close()`.
 *
 * A client that serves several tenants needs to know the tenant of each call: use `tenant(id)`, or
 * the `tenantId` option of a validation.
 *
 * Methods that return a promise never throw synchronously. Methods that read or change sessions
 * reject with a {@link SessionAuthorityError} if the call fails. An unknown or invalid option
 * causes an {@link InvalidArgumentError} before anything is sent.
 *
 * To fake a client in a test, let your code take `Pick<SessionClient, …>` with the methods it calls.
 */
export interface SessionClient extends AsyncDisposable {
  /**
   * Validates a token. The result comes from the cache if the cached entry is within the staleness
   * bound, and from the authority otherwise. An anonymous session is `invalid` with the outcome
   * `anonymous`, unless you pass `allowAnonymous`.
   *
   * You can pass untrusted input as the token. `undefined`, `null` and `""` give the outcome
   * `no-token`, and any other value that is not a token gives `malformed`, both without a network
   * call. If the token cannot be checked, the result has the kind `unavailable`. The promise
   * rejects only with an {@link InvalidArgumentError}, for an invalid option.
   */
  validate(token: TokenLike | null | undefined, options?: ValidateOptions): Promise<Validation>;
  /**
   * Validates a token that may belong to any of this client's tenants. `session.tenantId` in the
   * result names the token's tenant. Otherwise it behaves like `validate`.
   */
  validateAnyTenant(
    token: TokenLike | null | undefined,
    options?: Omit<ValidateOptions, "tenantId">,
  ): Promise<Validation>;
  /**
   * Validates a token synchronously, using only the cache. Returns `undefined` on a cache miss;
   * call `validate` then. Throws an {@link InvalidArgumentError} for an invalid option.
   */
  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined;
  /**
   * Returns an opaque marker for a login. Take it before you read the user's credentials, and pass
   * it as `loginMarker` to `create` or `rotate` within ten minutes. The login then fails if the
   * user's sessions were revoked in between, as after a password reset. Requires the `issuer` role.
   */
  beginLogin(options?: BeginLoginOptions): Promise<string>;
  /**
   * Creates a session and returns it with its token. Without a `subject` key, the session is
   * anonymous. The SDK's own retries are idempotent, so they never create a second session.
   * Requires the `issuer` role.
   */
  create(options?: CreateOptions): Promise<CreatedSession>;
  /**
   * Reads a live or ended session from the authority, bypassing the cache. Rejects with
   * `session-not-found` if the session does not exist or belongs to another tenant or subject.
   */
  get(sessionId: string, options?: GetOptions): Promise<Session>;
  /**
   * Reads a session's private attributes from the authority. They are never cached. Requires the
   * `private-reader` role.
   */
  getPrivate(sessionId: string, options?: GetOptions): Promise<ReadonlyMap<string, string>>;
  /**
   * Reads earlier versions of a session's attributes, newest first. The array is empty unless the
   * session's policy sets `history_versions`.
   */
  history(sessionId: string, options?: GetOptions): Promise<readonly AttributeVersion[]>;
  /**
   * Returns one page of a subject's live sessions, oldest first. Any page can be short or empty, so
   * continue until `nextPageToken` is `undefined`. It always calls the authority.
   */
  list(subject: SubjectLike, options?: ListOptions): Promise<SessionPage>;
  /**
   * Finds the live and ended sessions that were created with `label`, and the session that was
   * imported with it as its foreign id. It always calls the authority, and does not count as
   * activity.
   */
  lookup(label: string, options?: LookupOptions): Promise<SessionLookup>;
  /**
   * Sets or removes attributes of a live session, or changes its idle timeout. Other attributes stay
   * unchanged. Rejects with `session-not-live` if the session has ended. Requires the `issuer` role.
   */
  update(sessionId: string, options: UpdateOptions): Promise<UpdatedSession>;
  /**
   * Sets or removes attributes in all live and recoverable sessions of a subject, as after a role
   * change, and deletes their `history`. Caches drop the old attributes within the staleness bound,
   * and logins with an earlier marker fail. The sessions change one by one, so the default deadline
   * is 30 s longer than the client's. If it rejects, some sessions may lack the change. Requires the
   * `issuer` role.
   */
  updateSubject(subject: SubjectLike, options: UpdateSubjectOptions): Promise<SubjectUpdate>;
  /**
   * Replaces a session's token with a new one. With `bindSubject`, it logs an anonymous session in.
   * If the token is not valid, the promise resolves with the kind `invalid` instead of rejecting.
   * Requires the `issuer` role.
   */
  rotate(token: TokenLike, options: RotateOptions): Promise<Rotation>;
  /**
   * Validates a user's token, and exchanges it for a delegation token that works only at the services
   * in `audience`. That token survives periodic rotations, ends with the session or any other
   * rotation, and authorizes no change. Call this for each request, after your CSRF check: the client
   * reuses recent tokens. Requires the `issuer` and `validator` roles.
   */
  delegate(token: TokenLike | null | undefined, options: DelegateOptions): Promise<Delegation>;
  /**
   * Exchanges a recovery token for a new session that continues one that expired through
   * inactivity. A session can be recovered once. If the recovery token is not valid, the promise
   * resolves with the kind `invalid` instead of rejecting. Requires the `issuer` role.
   */
  recover(recoveryToken: TokenLike, options?: RecoverOptions): Promise<Recovery>;
  /**
   * Imports one session from another store, where it had the id `foreignId`. The call is
   * idempotent, and `exchange` then returns the session's token. Requires the `issuer` role.
   */
  importSession(foreignId: string, options?: ImportOptions): Promise<ImportOutcome>;
  /**
   * Returns the first Coatcheck token of an imported session. `foreignId` is the id that the
   * session had in the store it was imported from. If the id cannot be exchanged, the promise
   * resolves with the kind `invalid` instead of rejecting. Requires the `issuer` role.
   */
  exchange(foreignId: string, options?: ExchangeOptions): Promise<Exchange>;
  /**
   * Revokes an imported session by the id that it had in the store it was imported from. Call it
   * when a user logs out of that store during a migration.
   */
  revokeImported(foreignId: string, options?: RequestOptions): Promise<Pick<Revocation, "found">>;
  /**
   * Revokes one session. This client rejects the session as soon as the promise resolves, and other
   * clients do within the staleness bound. If there is no such session, `found` in the result is
   * `false`. Requires the `revoker` role.
   */
  revoke(target: RevokeTarget, options?: RevokeOptions): Promise<Revocation>;
  /**
   * Revokes a subject's sessions in the tenant: all of them, all but one (`exceptSessionId`), or
   * those of one device (`deviceId`). The subject can log in again immediately. Requires the
   * `revoker` role.
   */
  revokeSubject(subject: SubjectLike, options?: RevokeSubjectOptions): Promise<SubjectRevocation>;
  /**
   * Applies a logout at an OpenID Connect provider. It revokes the sessions whose `provider` has the
   * same issuer, client id and `sessionId` (or `subject`, if either has no `sessionId`), and was
   * not issued after the logout, with two seconds of tolerance if the `sessionId` matches. Matching
   * logins that are still in progress fail. The call is idempotent. Requires the `revoker` role.
   */
  revokeProviderSessions(
    logout: ProviderLogin,
    options?: RevokeProviderOptions,
  ): Promise<ProviderRevocation>;
  /**
   * Revokes all sessions of the tenant, or only those that match `clientId` and `createdBeforeMs`.
   * Requires the `admin` role.
   */
  revokeTenant(options?: RevokeTenantOptions): Promise<TenantRevocation>;
  /**
   * Watches a session on behalf of a long-lived connection, such as a WebSocket. The returned
   * signal aborts when the session ends. Call `close()` on the result when the connection closes.
   * It also accepts a delegation token, until that expires, so admit the connection with `validate`.
   *
   * Watching a session does not count as activity, so it does not extend the idle deadline. A
   * client can follow up to 100,000 connections; beyond that, the signal is already aborted with
   * `too-many-calls`.
   */
  follow(token: TokenLike | null | undefined, options?: FollowOptions): Follow;
  /**
   * Opens the connections and resolves once the cache can be used, or once the authority reports
   * that caching is turned off. You do not have to await `ready()`: until the cache can be used,
   * validations go to the authority.
   *
   * Rejects with a {@link SessionAuthorityError} if three consecutive Sync requests fail for a
   * reason that a retry cannot fix, such as an unknown or unauthorized caller, a rejected
   * certificate or an invalid address. It also rejects if the client is closed or `signal` aborts.
   * For any other failure it keeps waiting. After 10 s it reports the cause once, to the `logger` or
   * else as a process warning.
   */
  ready(options?: ReadyOptions): Promise<void>;
  /**
   * Like `watch` without `expiries`, but also delivers an `expired` event for each session that
   * times out, or a `gap`. The iteration throws `not-implemented` if the authority's audit trail
   * is switched off.
   */
  watch(options: WatchExpiriesOptions): AsyncIterableIterator<WatchEvent | ExpiredEvent>;
  /**
   * Iterates over the revocation log, from `checkpoint` or from now. Each event is delivered at
   * least once, or a `gap` event reports that some may have been missed. The watch starts with the
   * iteration, reconnects by itself, and reads only as fast as you consume events.
   *
   * The iteration ends when `signal` aborts or the client is closed. It throws a
   * {@link SessionAuthorityError} for the same persistent failures as `ready`. The call itself
   * throws an {@link InvalidArgumentError} for a damaged checkpoint. Requires the `validator` or
   * `admin` role.
   */
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent>;
  /**
   * Calls `listener` for each revocation event that this client receives or causes. If the client
   * loses its position in the revocation log, it logs a warning and calls `onGap`. Events from
   * before the client started are not delivered; use `watch` to resume after a restart. An error
   * that a listener throws is logged and ignored. Returns a function that unsubscribes.
   */
  onRevoked(listener: (event: RevocationEvent) => void, options?: OnRevokedOptions): () => void;
  /**
   * Calls `listener` once when a session that this client found valid is revoked, is replaced, or
   * expires and can no longer be recovered. There is no limit on how late the listener is called,
   * so use `onEnded` for cleanup and `follow` for access control. Returns a function that
   * unsubscribes.
   */
  onEnded(listener: (ended: EndedSession) => void): () => void;
  /**
   * Returns this client's methods, restricted to one tenant. It opens no connection, so you can
   * call it for each request. Throws an {@link InvalidArgumentError} if this client does not serve
   * the tenant.
   */
  tenant(tenantId: string): TenantSessions;
  /** Returns a snapshot of this client's state and counters. */
  status(): ClientStatus;
  /**
   * Reports pending session activity, closes the connections and clears the cache. Afterwards,
   * validations return `unavailable` and calls that read or change sessions reject, both with the
   * reason `closed`. Followed sessions are no longer watched, so close their connections first. It
   * is safe to call more than once.
   */
  close(): Promise<void>;
}

/**
 * The methods of a {@link SessionClient} for one of its tenants, as returned by `tenant(id)`.
 * Listeners receive only the events that concern that tenant.
 */
export type TenantSessions = Omit<
  SessionClient,
  "tenant" | "validateAnyTenant" | "status" | "close" | typeof Symbol.asyncDispose
>;

/**
 * Creates a {@link SessionClient}. It opens no connection until it is first used. Throws an
 * {@link InvalidArgumentError} for an unknown or invalid option.
 */
export function createSessionClient(options: SessionClientOptions): SessionClient {
  const resolved = resolveOptions(options);
  return createClient(resolved, openNetwork(resolved));
}

/** Creates a client on a given network. The package does not export this; the SDK's tests use it. */
export function createClient(options: ResolvedOptions, network: Network): SessionClient {
  return new AuthorityClient(new ClientCore(options, network), options.tenantIds);
}

/** The public client, scoped to all of the core's tenants or to one of them. */
class AuthorityClient implements SessionClient {
  readonly [ARRIVALS]: ClientCore["getArrivals"];
  readonly #core: ClientCore;
  readonly #scope: TenantScope;

  static {
    // oxlint-disable-next-line typescript/unbound-method -- It is only a key
    VALIDATE_BODIES.set(this.prototype.validate, (client, ...[token, options, isChecked]) => {
      const own = client as AuthorityClient;
      return own.#validate(token, options, { tenantIds: own.#scope.tenantIds, isChecked });
    });
  }

  constructor(core: ClientCore, tenantIds: readonly string[]) {
    this[ARRIVALS] = core.getArrivals;
    this.#core = core;
    this.#scope = { tenantIds };
  }

  get #openCore(): ClientCore {
    if (!this.#core.isClosed) return this.#core;
    throw new SessionAuthorityError({
      reason: "closed",
      applied: "no",
      message: "Cannot call the authority: the client has been closed",
    });
  }

  /** The call helper for the only tenant. Throws if the client serves several. */
  get #calls(): TenantCalls {
    return this.#openCore.callsOf(chooseTenant(this.#scope.tenantIds));
  }

  get #mutations(): Mutations {
    return new Mutations(this.#calls);
  }

  get #revocations(): Revocations {
    return new Revocations(this.#calls, this.#core.observedDelay);
  }

  tenant(tenantId: string): TenantSessions {
    const named = readArgument(tenantId, "tenantId", name);
    return new AuthorityClient(this.#core, [chooseTenant(this.#scope.tenantIds, named)]);
  }

  async validate(
    token: TokenLike | null | undefined,
    options?: ValidateOptions,
  ): Promise<Validation> {
    const validation = this.#validate(token, options);
    return isPending(validation) ? await validation : validation;
  }

  #validate(token: unknown, options?: ValidateOptions, scope = this.#scope): Awaitable<Validation> {
    if (this.#core.isClosed) return { kind: "unavailable", reason: "closed" };
    this.#core.synchronizer.start();
    const result = this.#core.validator.validate(token, options, scope);
    // Not `instanceof`: a service may have replaced the global Promise, as zone.js does.
    return "validation" in result ? result.validation : result.then((late) => late.validation);
  }

  async validateAnyTenant(
    token: TokenLike | null | undefined,
    options?: ValidateOptions,
  ): Promise<Validation> {
    const { tenantIds } = this.#scope;
    return await this.#validate(token, options, { tenantIds, isAny: tenantIds.length !== 1 });
  }

  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined {
    if (this.#core.isClosed) return { kind: "unavailable", reason: "closed" };
    this.#core.synchronizer.start();
    return this.#core.validator.validateCached(token, options, this.#scope)?.validation;
  }

  async beginLogin(options: BeginLoginOptions = {}): Promise<string> {
    return await this.#mutations.beginLogin(options);
  }

  async create(options: CreateOptions = {}): Promise<CreatedSession> {
    return await this.#mutations.create(options);
  }

  async get(sessionId: string, options: GetOptions = {}): Promise<Session> {
    return await this.#mutations.get(sessionId, options);
  }

  async getPrivate(id: string, options: GetOptions = {}): Promise<ReadonlyMap<string, string>> {
    return await this.#mutations.getPrivate(id, options);
  }

  async history(sessionId: string, options: GetOptions = {}): Promise<readonly AttributeVersion[]> {
    return await this.#mutations.history(sessionId, options);
  }

  async list(subject: SubjectLike, options: ListOptions = {}): Promise<SessionPage> {
    return await this.#mutations.list(subject, options);
  }

  async lookup(label: string, options: LookupOptions = {}): Promise<SessionLookup> {
    return await this.#mutations.lookup(label, options);
  }

  async update(sessionId: string, options: UpdateOptions): Promise<UpdatedSession> {
    return await this.#mutations.update(sessionId, options);
  }

  async updateSubject(subject: SubjectLike, options: UpdateSubjectOptions): Promise<SubjectUpdate> {
    return await this.#revocations.updateSubject(subject, options);
  }

  async rotate(token: TokenLike, options: RotateOptions): Promise<Rotation> {
    return await this.#mutations.rotate(token, options);
  }

  async delegate(token: unknown, options: DelegateOptions): Promise<Delegation> {
    const { synchronizer, delegator } = this.#openCore;
    synchronizer.start();
    return await delegator.delegate(token, options, chooseTenant(this.#scope.tenantIds));
  }

  async recover(recoveryToken: TokenLike, options: RecoverOptions = {}): Promise<Recovery> {
    return await this.#mutations.recover(recoveryToken, options);
  }

  async importSession(foreignId: string, options: ImportOptions = {}): Promise<ImportOutcome> {
    return (await this.#mutations.importSession(foreignId, options)).outcome;
  }

  async exchange(foreignId: string, options: ExchangeOptions = {}): Promise<Exchange> {
    return await this.#mutations.exchange(foreignId, options);
  }

  async revokeImported(id: string, options: RequestOptions = {}): Promise<{ found: boolean }> {
    return await this.#mutations.revokeImported(id, options);
  }

  async revoke(target: RevokeTarget, options: RevokeOptions = {}): Promise<Revocation> {
    return await this.#revocations.revoke(target, options);
  }

  async revokeSubject(
    subject: SubjectLike,
    options: RevokeSubjectOptions = {},
  ): Promise<SubjectRevocation> {
    return await this.#revocations.revokeSubject(subject, options);
  }

  async revokeProviderSessions(
    logout: ProviderLogin,
    options: RevokeProviderOptions = {},
  ): Promise<ProviderRevocation> {
    return await this.#revocations.revokeProvider(logout, options);
  }

  async revokeTenant(options: RevokeTenantOptions = {}): Promise<TenantRevocation> {
    return await this.#revocations.revokeTenant(options);
  }

  follow(token: TokenLike | null | undefined, input: FollowOptions = {}): Follow {
    const { onAttributes } = readOptions<FollowOptions>(input, { onAttributes: callback() });
    const listener = onAttributes && this.#core.attributeListener(onAttributes);
    const tenantId = chooseTenant(this.#scope.tenantIds);
    this.#core.synchronizer.start();
    return this.#core.followers.follow(Token.charactersOf(token) ?? token, tenantId, listener);
  }

  async ready(input: ReadyOptions = {}): Promise<void> {
    const options = readOptions(input, READY);
    await this.#openCore.synchronizer.ready(options.signal);
  }

  watch(options: WatchExpiriesOptions): AsyncIterableIterator<WatchEvent | ExpiredEvent>;
  watch(options?: WatchOptions): AsyncIterableIterator<WatchEvent>;
  watch(options: WatchOptions = {}): AsyncIterableIterator<WatchEvent | ExpiredEvent> {
    return this.#core.watchers.watch(this.#scope.tenantIds, options);
  }

  onRevoked(
    listener: (event: RevocationEvent) => unknown,
    options: OnRevokedOptions = {},
  ): () => void {
    readArgument(listener, "listener", callable);
    const { onGap } = readOptions(options, ON_REVOKED);
    this.#core.synchronizer.start();
    return this.#core.revocationListeners.add((event) => {
      const isInScope = event.tenantId === "" || isServed(this.#scope.tenantIds, event.tenantId);
      return isInScope ? listener(event) : undefined;
    }, onGap);
  }

  onEnded(listener: (ended: EndedSession) => unknown): () => void {
    readArgument(listener, "listener", callable);
    return this.#core.onEnded((ended) =>
      isServed(this.#scope.tenantIds, ended.session.tenantId) ? listener(ended) : undefined,
    );
  }

  status(): ClientStatus {
    return Object.defineProperty(this.#core.status(), MOVES, { value: this[MOVES] });
  }

  async close(): Promise<void> {
    await this.#core.close();
  }

  get [MOVES](): Moves {
    return {
      register: (onFailure) => {
        this.#core.migration.start(onFailure);
      },
      move: async (...call) => await this.#mutations.importSession(...call),
    };
  }

  [COUNT](counter: AdapterCounter): void {
    this.#core.count(counter);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}
