import { SessionAuthorityError } from "./base/errors.js";
import type { RevocationEvent } from "./base/event.js";
import { instantOf } from "./base/instant.js";
import type { Revision } from "./base/revision.js";
import type { AttributeVersion, Session } from "./base/session.js";
import { Token, type TokenLike } from "./base/token.js";
import type { Changes } from "./cache/log-follower.js";
import { ValidationCache } from "./cache/validation-cache.js";
import { Followers, type Follow } from "./following/followers.js";
import { RevocationWatch } from "./freshness/revocation-watch.js";
import type {
  CreateOptions,
  GetOptions,
  ListOptions,
  RecoverOptions,
  RevokeOptions,
  RevokeSubjectOptions,
  RevokeTenantOptions,
  RevokeTarget,
  RotateOptions,
  UpdateOptions,
} from "./mutating/mutation-options.js";
import type {
  CreatedSession,
  Recovery,
  Revocation,
  Rotation,
  SessionPage,
  SubjectRevocation,
  TenantRevocation,
  UpdatedSession,
} from "./mutating/mutation-results.js";
import { Mutations } from "./mutating/mutations.js";
import { OwnCalls } from "./mutating/own-calls.js";
import { Revocations } from "./mutating/revocations.js";
import {
  INITIAL_STALENESS_MS,
  resolveOptions,
  SDK_VERSION,
  type ResolvedOptions,
  type SessionClientOptions,
} from "./options/client-options.js";
import { STALENESS_MIN_MS } from "./options/client-shape.js";
import { callable } from "./options/kinds.js";
import { readArgument, readOptions } from "./options/read-options.js";
import { READY, type ReadyOptions } from "./options/ready-options.js";
import { readStatus, type ClientStatus } from "./reporting/client-status.js";
import { registerMetrics } from "./reporting/register-metrics.js";
import { RevocationListeners } from "./reporting/revocation-listeners.js";
import { createGrpcTransport } from "./transport/grpc-transport.js";
import type { Transport } from "./transport/transport.js";
import { RefusalReporter } from "./validating/refusal-reporter.js";
import { TouchReporter } from "./validating/touch-reporter.js";
import type { ValidateOptions } from "./validating/validate-options.js";
import { createValidationCounters } from "./validating/validation-counters.js";
import type { Validation } from "./validating/validation.js";
import { Validator } from "./validating/validator.js";

/**
 * A client for the sessions of one tenant.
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
  /** Validates from memory, at once; `undefined` if the authority has to be asked. */
  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined;
  /** Creates a session. A lost call is repeated with the same request id and secret. */
  create(options: CreateOptions): Promise<CreatedSession>;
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
  /** Returns the state and counters of this client. */
  status(): ClientStatus;
  /** Reports the last uses, ends the stream and forgets everything. Calling it again does nothing. */
  close(): Promise<void>;
}

/**
 * Creates a client. It opens nothing before it is used. Throws `InvalidArgumentError` if an
 * option is of the wrong kind or breaks its bound.
 */
export function createSessionClient(options: SessionClientOptions): SessionClient {
  return new AuthorityClient(resolveOptions(options));
}

class AuthorityClient implements SessionClient {
  readonly #options: ResolvedOptions;
  readonly #transport: Transport;
  readonly #cache: ValidationCache;
  readonly #watch: RevocationWatch;
  readonly #touches: TouchReporter;
  readonly #refusals: RefusalReporter;
  readonly #validator: Validator;
  readonly #mutations: Mutations;
  readonly #followers: Followers;
  readonly #unregister: (() => void) | undefined;
  readonly #revocations: Revocations;
  readonly #listeners: RevocationListeners;
  readonly #counters = createValidationCounters();
  #closing: Promise<void> | undefined;

  constructor(options: ResolvedOptions) {
    const { clock, randomness, logger } = options;
    const onChanges = (changes: Changes): void => {
      this.#onChanges(changes);
    };
    this.#options = options;
    this.#listeners = new RevocationListeners(logger);
    this.#transport = options.transport ?? createGrpcTransport(options);
    this.#cache = new ValidationCache(options.cache);
    this.#watch = new RevocationWatch({
      transport: this.#transport,
      cache: this.#cache,
      clock,
      randomness,
      logger,
      identity: { ...options, sdkVersion: SDK_VERSION },
      maxStalenessMs: options.maxStalenessMs,
      initialStalenessMs: INITIAL_STALENESS_MS,
      minStalenessMs: STALENESS_MIN_MS,
      onChanges,
      onSynced: () => {
        this.#followers.onSynced();
      },
    });
    const parts = {
      options,
      transport: this.#transport,
      cache: this.#cache,
      watch: this.#watch,
      counters: this.#counters,
      onChanges,
    };
    const reporting = {
      ...parts,
      clock,
      tenantId: options.tenantId,
      flushMs: options.touchFlushMs,
      deadlineMs: options.deadlineMs,
    };
    this.#touches = new TouchReporter({ ...reporting, usesMax: options.touchesMax });
    this.#refusals = new RefusalReporter(reporting);
    this.#validator = new Validator({
      ...parts,
      touches: this.#touches,
      refusals: this.#refusals,
    });
    const calls = new OwnCalls(parts);
    this.#mutations = new Mutations(calls);
    this.#revocations = new Revocations(calls);
    this.#followers = new Followers({
      clock,
      randomness,
      followersMax: options.followersMax,
      unprovenMaxMs: options.followUnprovenMaxMs,
      questions: {
        recall: (token, minRevision) => this.#validator.recall(token, peekAt(minRevision)),
        ask: async (token, minRevision) => await this.#validator.answer(token, peekAt(minRevision)),
        askFollowed: async (followed, minRevision) =>
          await this.#validator.answerFollowed(followed, minRevision),
        read: async (sessionId) => await this.get(sessionId),
      },
      partitions: () => this.#cache.partitions,
      boundMs: () => this.#watch.boundMs,
    });
    this.#unregister =
      options.meterProvider && registerMetrics(options.meterProvider, () => this.status());
  }

  async validate(
    token: TokenLike | null | undefined,
    options?: ValidateOptions,
  ): Promise<Validation> {
    if (this.#closing !== undefined) return { kind: "unavailable", reason: "closed" };
    this.#watch.start();
    return await this.#validator.validate(token, options);
  }

  peek(token: TokenLike | null | undefined, options?: ValidateOptions): Validation | undefined {
    if (this.#closing !== undefined) return { kind: "unavailable", reason: "closed" };
    this.#watch.start();
    return this.#validator.peek(token, options);
  }

  async create(options: CreateOptions): Promise<CreatedSession> {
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
    if (this.#closing === undefined) this.#watch.start();
    return this.#followers.follow(Token.charactersOf(token) ?? token);
  }

  async ready(given: ReadyOptions = {}): Promise<void> {
    const options = readOptions(given, READY);
    await this.#open(async () => {
      await this.#watch.ready(options.signal);
    });
  }

  onRevoked(listener: (event: RevocationEvent) => void): () => void {
    readArgument(listener, "listener", callable);
    if (this.#closing === undefined) this.#watch.start();
    return this.#listeners.add(listener);
  }

  status(): ClientStatus {
    return readStatus(
      {
        cache: this.#cache,
        watch: this.#watch,
        counters: this.#counters,
        inFlight: this.#validator.inFlight,
        followers: this.#followers.count,
      },
      instantOf(this.#options.clock),
    );
  }

  async close(): Promise<void> {
    this.#closing ??= this.#close();
    await this.#closing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  async #close(): Promise<void> {
    this.#watch.close();
    this.#followers.close();
    this.#listeners.clear();
    this.#unregister?.();
    await Promise.all([this.#touches.close(), this.#refusals.close()]);
    this.#transport.close();
    this.#cache.forgetEverything();
  }

  async #open<T>(call: () => Promise<T>): Promise<T> {
    if (this.#closing !== undefined) {
      throw new SessionAuthorityError({
        reason: "closed",
        applied: "no",
        message: "Cannot call the authority: the client has been closed",
      });
    }
    return await call();
  }

  #onChanges(changes: Changes): void {
    this.#followers.onChanges(changes);
    for (const event of changes.events) {
      if (event.kind === "revoked") this.#listeners.tell(event);
    }
  }
}

/** The options of a question that is no use. */
function peekAt(minRevision: Revision | undefined): ValidateOptions {
  return { touch: false, ...(minRevision === undefined ? {} : { minRevision }) };
}
